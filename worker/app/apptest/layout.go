package apptest

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/orderworker/orderworker/testenv"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
	"github.com/orderworker/orderworker/testenv/servicebus"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

// A container is where a source keeps its documents.
type container struct {
	database string
	spec     cosmosdb.ContainerSpec
}

// emulate returns emulators that suit the sources, and gives each source its container.
func emulate(sources []*source, adjust func(*testenv.Options)) (*testenv.Env, error) {
	containers := assignContainers(sources)
	first := &container{spec: cosmosdb.ContainerSpec{ID: "orders", PartitionKey: []string{"/pk"}}}
	if len(containers) > 0 {
		first, containers = containers[0], containers[1:]
	}

	o := testenv.Options{
		Entities:      entities(sources),
		Queue:         sources[0].values.Broker.Queue,
		Database:      first.database,
		ContainerSpec: &first.spec,
	}
	name := first.spec.ID
	adjust(&o)

	// The filled-in fields take precedence in testenv, which would ignore these changes.
	if o.Config != nil {
		o.Entities = nil
	}
	if o.ContainerSpec != nil {
		first.spec = *o.ContainerSpec
	}
	if o.PartitionKey != "" {
		first.spec.PartitionKey = []string{o.PartitionKey}
	}
	first.spec.DefaultTTL = cmp.Or(o.DefaultTTL, first.spec.DefaultTTL)

	if o.Database != first.database || cmp.Or(o.Container, name) != name || cmp.Or(first.spec.ID, name) != name {
		return nil, errors.New("name the database and container with COSMOS_DATABASE and COSMOS_CONTAINER")
	}
	first.spec.ID = name
	o.ContainerSpec = &first.spec

	services, err := testenv.New(o)
	if err != nil {
		return nil, err
	}

	for _, c := range containers {
		if err := services.Account.CreateContainer(c.database, c.spec); err != nil {
			return nil, errors.Join(err, services.Close())
		}
	}
	return services, nil
}

// assignContainers returns the distinct containers of the sources that use Cosmos DB.
func assignContainers(sources []*source) (all []*container) {
	for _, s := range sources {
		cosmos, ok := s.values.Store.(*settings.Cosmos)
		if !ok {
			continue
		}

		i := slices.IndexFunc(all, func(c *container) bool {
			return c.database == cosmos.Database && c.spec.ID == cosmos.Container
		})
		if i < 0 {
			i = len(all)
			all = append(all, &container{cosmos.Database, cosmosdb.ContainerSpec{
				ID:           cosmos.Container,
				PartitionKey: partitionKeyPaths(cosmos.Partition),
				DefaultTTL:   -1,
			}})
		}
		s.container = all[i]
	}
	return all
}

var (
	levelPrefix = regexp.MustCompile(`(?:^|,)(?:verbatim|string|number):`)
	levelName   = regexp.MustCompile(`^(?:property:|body:.*/)([A-Za-z]\w*)$`)
	// storeMembers are written by the store, so they cannot be part of a partition key.
	storeMembers = []string{"id", "type", "request", "outbox", "inboxRecord", "exactNumbers", "ttl"}
)

func partitionKeyPaths(p admission.PartitionSource) []string {
	if p.Levels() == 1 {
		return []string{"/pk"}
	}

	levels := levelPrefix.Split(p.String(), -1)[1:]
	paths := make([]string, p.Levels())
	for i := range paths {
		paths[i] = fmt.Sprint("/pk", i+1)
		if len(levels) != len(paths) { // a PartitionFunc
			continue
		}

		m := levelName.FindStringSubmatch(levels[i])
		if m != nil && !slices.Contains(storeMembers, m[1]) && !slices.Contains(paths, "/"+m[1]) {
			paths[i] = "/" + m[1]
		}
	}
	return paths
}

// entities returns the queues and subscriptions of the sources, and their destinations.
func entities(sources []*source) *servicebus.Config {
	var c servicebus.Config
	for _, s := range sources {
		addSource(&c, s.values)
	}

	for _, s := range sources {
		for _, name := range s.values.Worker.Outbox.Destinations {
			isQueue := func(q servicebus.Queue) bool { return strings.EqualFold(q.Name, name) }
			if !slices.ContainsFunc(c.Queues, isQueue) && topicIndex(c, name) < 0 {
				c.Queues = append(c.Queues, servicebus.Queue{Name: name, DefaultMessageTimeToLive: servicebus.Forever})
			}
		}
	}
	return &c
}

func addSource(c *servicebus.Config, v settings.Values) {
	window := max(v.Review.DuplicateWindow, 0)
	q := servicebus.Queue{
		Name:                     cmp.Or(v.Broker.Subscription, v.Broker.Queue),
		LockDuration:             v.Worker.LockDuration,
		MaxDeliveryCount:         v.Worker.MaxDeliveryCount,
		DefaultMessageTimeToLive: v.MessageTTL(),
		RequiresSession:          v.Worker.Sessions,
	}

	if v.Broker.Topic == "" {
		q.RequiresDuplicateDetection = window > 0
		q.DuplicateDetectionHistoryTimeWindow = window
		c.Queues = append(c.Queues, q)
		return
	}

	i := topicIndex(*c, v.Broker.Topic)
	if i < 0 {
		i = len(c.Topics)
		c.Topics = append(c.Topics, servicebus.Topic{
			Name:                                v.Broker.Topic,
			DefaultMessageTimeToLive:            servicebus.Forever,
			RequiresDuplicateDetection:          window > 0,
			DuplicateDetectionHistoryTimeWindow: window,
		})
	}
	c.Topics[i].Subscriptions = append(c.Topics[i].Subscriptions, servicebus.Subscription{Queue: q})
}

func topicIndex(c servicebus.Config, name string) int {
	return slices.IndexFunc(c.Topics, func(t servicebus.Topic) bool { return strings.EqualFold(t.Name, name) })
}
