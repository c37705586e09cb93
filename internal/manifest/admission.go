package manifest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orderworker/orderworker/worker/admission"
)

// Source returns the canonical form of an entity path.
func Source(path string) string { return strings.ToLower(strings.Trim(path, "/")) }

// IdentityOf returns the identity of a program's admission settings.
func IdentityOf(program string, c admission.Config) Identity {
	i := Identity{
		Program:   program,
		Consumer:  c.Consumer,
		Key:       c.KeySource.String(),
		Partition: c.Partition.String(),
	}
	if i.readsBody(c.Partition) {
		i.CloudEventData = c.CloudEventData
		if c.Envelope != admission.NoEnvelope {
			i.Envelope = string(c.Envelope)
		}
	}

	return i
}

func (i Identity) readsBody(partition admission.PartitionSource) bool {
	return strings.HasPrefix(i.Key, "body:") || partition.FromBody()
}

// Apply returns c with the identity's settings. A partition function cannot be restored from its
// name, so it must be c's own or one of functions.
func (i Identity) Apply(c admission.Config, functions []admission.PartitionSource) (admission.Config, error) {
	key, err := admission.ParseKeySource(i.Key)
	if err != nil {
		return c, err
	}

	partition, err := i.partition(append(slices.Clip(functions), c.Partition))
	if err != nil {
		return c, err
	}

	c.Consumer = i.Consumer
	c.KeySource = key
	c.Partition = partition
	if i.readsBody(partition) {
		c.CloudEventData = i.CloudEventData
		c.Envelope = admission.Envelope(i.Envelope)
	}

	return c, nil
}

func (i Identity) partition(known []admission.PartitionSource) (admission.PartitionSource, error) {
	for _, source := range known {
		if source.String() == i.Partition {
			return source, nil
		}
	}

	source, err := admission.ParsePartitionSource(i.Partition)
	if err != nil {
		return source, fmt.Errorf("this program does not define the partition source %q", i.Partition)
	}

	return source, nil
}
