package faults

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Options configures Run. Zero values have defaults only where noted.
type Options struct {
	// Binary is the quorumta binary.
	Binary string
	// OldBinary is an older binary to upgrade from. If it is empty, that fault is skipped.
	OldBinary string
	// Mixed runs the faults on nodes of both binaries, as described in mixed.go.
	Mixed bool
	// Dir receives configurations and logs, and is kept. The default is a temporary directory, which is kept
	// until the next run only if a round fails.
	Dir string
	// Month runs the scenario described in month.go. Faults then selects among its rounds.
	Month bool
	// Nodes is the cluster size. The default is 3, or 5 with Month.
	Nodes int
	// Faults names the faults to inject. The default is all, shuffled by Seed.
	Faults []string
	// Repeat is the number of passes through the sequence. The default is 1.
	Repeat int
	// Seed determines the order of faults and the random choices within a round.
	Seed uint64
	// Duration is the duration of the load in a round, of which a fifth precedes the fault and a quarter follows
	// it. The default is 15 s, or 2 min with Month. Some faults take longer.
	Duration time.Duration
	// Rate is the load in messages per second. The default is 50, or 150 with Month.
	Rate float64
	// SmarthostOutage is the length of the smarthost outage with Month. The default is 10 min.
	SmarthostOutage time.Duration
	// LoopbackOnly runs everything on loopback, without namespaces, disk images or a resolver, and skips the faults
	// that need them.
	LoopbackOnly bool
	// LedShards, if positive, is how many shards a failing leader is made to lead beforehand.
	LedShards int
	// Login makes the clients authenticate over TLS, and turns on the deduplication of their messages.
	Login bool

	// deduplicate enables deduplication of resubmitted messages.
	deduplicate bool
	// smarthost makes the next hop a configured one. forwardFile adds a router that looks up a file on each node.
	smarthost, forwardFile bool
	// hop says how the nodes reach the next hop.
	hop hopKind
	// upgrades is set if the fault chooses the binaries of the nodes itself.
	upgrades bool
	// initialBinary is the binary that the nodes start with. The default is Binary.
	initialBinary string
}

// withDefaults returns o with defaults in place of zero values.
func (o Options) withDefaults() Options {
	usual := Options{Nodes: 3, Duration: defaultRoundLength, Rate: 50}
	if o.Month {
		usual = Options{Nodes: 5, Duration: 2 * time.Minute, Rate: 150}
	}
	o.Nodes = cmp.Or(o.Nodes, usual.Nodes)
	o.Duration = cmp.Or(o.Duration, usual.Duration)
	o.Rate = cmp.Or(o.Rate, usual.Rate)
	o.SmarthostOutage = cmp.Or(o.SmarthostOutage, 10*time.Minute)
	o.Repeat = cmp.Or(o.Repeat, 1)
	return o
}

// durationBefore, after and hold return how long the load runs before, after and during the fault.
func (o Options) durationBefore() time.Duration { return o.Duration / 5 }
func (o Options) durationAfter() time.Duration  { return o.Duration / 4 }
func (o Options) faultDuration() time.Duration {
	return o.Duration - o.durationBefore() - o.durationAfter()
}

// sequence returns the faults to inject, in order.
func (o Options) sequence() ([]fault, error) {
	all := allFaults()
	if o.Month {
		all = o.monthSequence()
	}
	var chosen []fault
	for _, name := range o.Faults {
		i := slices.IndexFunc(all, func(f fault) bool { return f.name == name })
		if i < 0 {
			return nil, fmt.Errorf("unknown fault %q; choose from %s", name, strings.Join(namesOf(all), ", "))
		}
		chosen = append(chosen, all[i])
	}
	if o.Faults == nil {
		chosen = all
	}
	if o.Faults == nil && !o.Month {
		random := rand.New(rand.NewPCG(o.Seed, 0))
		random.Shuffle(len(all), func(i, k int) { all[i], all[k] = all[k], all[i] })
	}
	return slices.Repeat(chosen, o.withDefaults().Repeat), nil
}
