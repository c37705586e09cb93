package capacity

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// A Need is the demand on one resource.
type Need struct {
	Resource string  `json:"resource"`
	Needs    float64 `json:"needs"`
	Unit     string  `json:"unit"`
	// Holds is the capacity of one instance of Of, and Takes is the planned number of instances.
	Holds float64 `json:"holds"`
	Of    string  `json:"of"`
	Takes int     `json:"takes"`
	// Use is the utilization at the peak, from 0 to 1.
	Use float64 `json:"use"`
	// Full is the message rate at which one instance reaches the target utilization.
	Full float64 `json:"fullAtRate"`
}

// A Plan lists the resources required for a load.
type Plan struct {
	Load Load `json:"-"`
	// Needs are in message flow order. First is the bottleneck among app, namespace, container and
	// key; replicas and partitions scale out automatically.
	Needs []Need `json:"needs"`
	First Need   `json:"first"`
	// Replicas is the total across all queues. PerReplica is the scaler's target backlog: one
	// second of work, and at least the concurrency.
	Replicas   int `json:"replicas"`
	PerReplica int `json:"messagesPerReplica"`
	Queues     int `json:"queues"`
	Namespaces int `json:"namespaces"`
	// MessagingUnits is the total across namespaces, or 0 in the Standard tier.
	MessagingUnits int `json:"messagingUnits,omitempty"`
	// Throughput is the autoscale maximum in RU/s. StoredGB is the size at full retention.
	Throughput int      `json:"throughput"`
	Containers int      `json:"containers"`
	Partitions int      `json:"partitions"`
	StoredGB   float64  `json:"storedGB"`
	ScaleOut   ScaleOut `json:"scaleOut"`
	// TooHot is true if the hottest key exceeds the throughput of a physical partition.
	TooHot bool `json:"tooHot"`
	// Serverless is true if a new serverless container, the templates' default, can serve the peak.
	Serverless bool `json:"serverless"`
}

// PlanFor sizes a deployment for l. Each queue has its own app and an equal share of the replicas.
func PlanFor(l Load) Plan {
	rate, _ := l.ReplicaRate()
	p := Plan{
		Load:       l,
		PerReplica: max(l.Slots, int(rate)),
		StoredGB:   l.Average * l.Keep.Seconds() * l.StoredBytes() / gigabyte,
	}

	replicas, broker := count(l.Rate, rate*l.Fill), l.broker()
	p.Namespaces = max(count(broker.Needs, broker.Holds*l.Fill),
		count(float64(replicas)*l.connections(), connectionsPerNamespace))
	if l.Tier == Premium {
		p.MessagingUnits = p.Namespaces * roundUpUnits(
			count(broker.Needs, float64(p.Namespaces)*megabytesPerMessagingUnit*l.Fill))
	}

	p.Queues = max(p.Namespaces, count(float64(replicas), replicasPerApp))
	p.Replicas = p.Queues * count(float64(replicas), float64(p.Queues))
	p.planStore()
	p.Needs = p.needs()
	for i, n := range p.Needs {
		p.Needs[i].Use = n.Needs / (n.Holds * float64(n.Takes))
		p.Needs[i].Full = l.Rate * l.Fill * n.Holds / n.Needs
	}

	limits := slices.DeleteFunc(slices.Clone(p.Needs),
		func(n Need) bool { return n.Of == "a replica" || n.Of == "a partition" })
	p.First = slices.MinFunc(limits, func(a, b Need) int { return cmp.Compare(a.Full, b.Full) })
	p.ScaleOut = l.scaleOut(p.Replicas, p.Queues)
	return p
}

// broker returns the resource that limits a namespace in this tier.
func (l Load) broker() Need {
	if l.Tier == Premium {
		return Need{
			Resource: "broker traffic",
			Needs:    l.Rate * l.ingress() / 1e6,
			Unit:     "MB/s in",
			Holds:    unitsPerNamespace * megabytesPerMessagingUnit,
			Of:       "a namespace",
		}
	}

	return Need{
		Resource: "broker operations",
		Needs:    l.Rate * l.credits(),
		Unit:     "credits/s",
		Holds:    creditsPerNamespace,
		Of:       "a namespace",
	}
}

func (p *Plan) needs() []Need {
	l, broker := p.Load, p.Load.broker()
	rate, _ := l.ReplicaRate()
	full, units := l.Rate/rate, l.Rate*l.RequestUnits()
	broker.Takes = p.Namespaces
	all := []Need{
		{
			Resource: "slots",
			Needs:    l.Rate * l.SlotTime().Seconds(),
			Unit:     "busy",
			Holds:    float64(l.Slots),
			Of:       "a replica",
			Takes:    p.Replicas,
		},
		{
			Resource: "processor",
			Needs:    l.Rate * l.CPU.Seconds(),
			Unit:     "cores",
			Holds:    l.Cores,
			Of:       "a replica",
			Takes:    p.Replicas,
		},
		{Resource: "replicas", Needs: full, Unit: "full", Holds: replicasPerApp, Of: "an app", Takes: p.Queues},
		broker,
		{
			Resource: "connections",
			Needs:    full * l.connections(),
			Holds:    connectionsPerNamespace,
			Of:       "a namespace",
			Takes:    p.Namespaces,
		},
		{
			Resource: "request units",
			Needs:    units,
			Unit:     "RU/s",
			Holds:    unitsPerContainer,
			Of:       "a container",
			Takes:    p.Containers,
		},
		{
			Resource: "storage",
			Needs:    p.StoredGB,
			Unit:     "GB",
			Holds:    gigabytesPerPartition,
			Of:       "a partition",
			Takes:    p.Partitions,
		},
	}
	if l.Hottest > 0 {
		all = append(
			all,
			Need{
				Resource: "hottest key",
				Needs:    units * l.Hottest,
				Unit:     "RU/s",
				Holds:    unitsPerPartition,
				Of:       "a key",
				Takes:    1,
			},
			Need{
				Resource: "hottest key stored",
				Needs:    p.StoredGB * l.Hottest,
				Unit:     "GB",
				Holds:    gigabytesPerKey,
				Of:       "a key",
				Takes:    1,
			},
		)
	}

	// Storage alone can push the autoscale maximum beyond the container quota.
	floor := p.StoredGB * unitsPerGigabyte
	if floor > units {
		all = append(all, Need{
			Resource: "autoscale floor",
			Needs:    floor,
			Unit:     "RU/s",
			Holds:    unitsPerContainer,
			Of:       "a container",
			Takes:    p.Containers,
		})
	}

	return all
}

// roundUpUnits rounds up to a number of messaging units that a namespace can have.
func roundUpUnits(units int) int {
	n := 1
	for n < units {
		n *= 2
	}
	return n
}

// planStore sizes the container. Physical partitions get equal shares of the maximum throughput, so
// each share must cover the hottest key plus that partition's part of the other keys.
func (p *Plan) planStore() {
	l := p.Load
	units := l.Rate * l.RequestUnits()
	p.Partitions = max(count(units, unitsPerPartition*l.Fill), count(p.StoredGB, gigabytesPerPartition*l.Fill))
	if headroom := unitsPerPartition*l.Fill - units*l.Hottest; headroom > 0 {
		p.Partitions = max(p.Partitions, count(units*(1-l.Hottest), headroom))
	} else {
		p.TooHot = units*(1-l.Hottest) > 0 || headroom < 0
	}

	needs := max(units/l.Fill, p.StoredGB*unitsPerGigabyte)
	if !p.TooHot {
		needs = max(needs, units*(l.Hottest*float64(p.Partitions)+1-l.Hottest)/l.Fill)
	}

	p.Throughput = throughputStep * count(needs, throughputStep)
	p.Serverless = units <= serverlessUnits*l.Fill
	p.Containers = count(float64(p.Throughput), unitsPerContainer)
}

// count returns needs/holds rounded up, at least 1, ignoring floating-point error.
func count(needs, holds float64) int { return max(1, int(math.Ceil(needs/holds-1e-9))) }

const (
	// PollInterval is how often the templates' scaler polls the queue, and the autoscaler polls the
	// scaler.
	PollInterval = 15 * time.Second
	// replicaStart is the time from a scaling decision to the new replica's first message, for an
	// image of this size.
	replicaStart = 10 * time.Second
)

// NextReplicas returns the replica count after one scaling step towards desired: 1, 4, then
// doubling. See https://learn.microsoft.com/azure/container-apps/scale-app.
func NextReplicas(current, desired int) int {
	if current == 0 {
		return min(desired, 1)
	}
	return min(desired, max(4, 2*current))
}

// A ScaleOut describes the response to a sudden peak when no replica is running.
type ScaleOut struct {
	// Until is the worst-case time in seconds until all replicas run. Drained is the time until the
	// backlog is cleared, or 0 for never.
	Until   float64 `json:"untilSeconds"`
	Drained float64 `json:"drainedSeconds"`
	// Backlog is the highest number of waiting messages.
	Backlog float64 `json:"backlog"`
}

// scaleOut simulates one scaler per queue. Each step's replicas run for one interval before the
// next step's start.
func (l Load) scaleOut(replicas, queues int) ScaleOut {
	rate, _ := l.ReplicaRate()
	first, interval := (PollInterval + replicaStart).Seconds(), PollInterval.Seconds()
	s := ScaleOut{Until: first, Backlog: l.Rate * first}
	backlog := s.Backlog
	for n := 1; n < replicas/queues; n = NextReplicas(n, replicas/queues) {
		backlog = math.Max(0, backlog+(l.Rate-float64(n*queues)*rate)*interval)
		s.Until, s.Backlog = s.Until+interval, math.Max(s.Backlog, backlog)
	}
	if surplus := float64(replicas)*rate - l.Rate; surplus > 0 {
		s.Drained = s.Until + backlog/surplus
	}
	return s
}
