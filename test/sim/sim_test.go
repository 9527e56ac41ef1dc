package sim_test

import (
	"context"
	"flag"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"reflect"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/test/sim"
)

// stalls unblocks the simulated disks when virtual time stalls.
var stalls sim.StallResolver

var (
	seeds      = flag.Int("seeds", 4, "number of consecutive seeds to run instead of the fixed ones")
	first      = flag.Uint64("seed", 1, "first seed to run instead of the fixed ones")
	lasting    = flag.Duration("lasting", 60*time.Second, "virtual time of faults in a schedule")
	logTo      = flag.String("simlog", "", "existing directory for the full log of each run")
	sleepless  = flag.Bool("sleepless", false, "disable hung and full disks")
	noKeys     = flag.Bool("nokeys", false, "never turn encryption on")
	noIncident = flag.Bool("noincident", false, "end a schedule after its random faults")
)

// TestMain trades memory for a fifth of the simulations' CPU time.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	debug.SetMemoryLimit(3 << 30)
	m.Run()
}

// Under any faults, no acknowledged message is lost, no refused message is delivered, every duplicate is
// recorded as in doubt, all replicas are equal, and the operator's decisions hold.
// A seed reproduces the fault schedule but not the
// interleaving, because Raft's timers are random. Each seed runs in its own process, which frees the memory of
// the killed nodes.
func TestSchedules(t *testing.T) {
	for _, seed := range selectedSeeds(fixedSeeds) {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			t.Parallel()
			stalls.InSubprocess(t, func() { playInVirtualTime(t, seed) })
		})
	}
}

// fixedSeeds run by default. TestFixedSeedsCoverEveryLayout checks the choice.
var fixedSeeds = []uint64{1, 2, 3, 4, 6, 7, 9, 12, 17, 22, 27, 32, 37, 42}

// selectedSeeds returns the range that -seed and -seeds specify, or else the fixed seeds.
func selectedSeeds(fixed []uint64) (list []uint64) {
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "seed" || f.Name == "seeds" })
	if !given {
		return fixed
	}
	for i := range *seeds {
		list = append(list, *first+uint64(i))
	}
	return list
}

// Every value of every layout field that occurs for any seed also occurs for a fixed seed.
func TestFixedSeedsCoverEveryLayout(t *testing.T) {
	features := func(seed uint64) (list []string) {
		l := layoutOf(seed)
		l.zones = l.zones[:min(len(l.zones), 3)] // the first three identify the arrangement
		if len(l.zones) < 3 {
			l.zones = nil
		}
		v := reflect.ValueOf(l)
		for i := range v.NumField() {
			list = append(list, fmt.Sprintf("%s=%v", v.Type().Field(i).Name, v.Field(i)))
		}
		return append(list, fmt.Sprint("latency=", distances(seed) != nil))
	}
	covered := map[string]bool{}
	for _, seed := range fixedSeeds {
		for _, feature := range features(seed) {
			covered[feature] = true
		}
	}
	for seed := range uint64(10_000) {
		for _, feature := range features(seed) {
			if !covered[feature] {
				t.Errorf("no fixed seed has %s; seed %d does", feature, seed)
				covered[feature] = true
			}
		}
	}
}

func playInVirtualTime(t *testing.T, seed uint64) {
	start := time.Now()
	log := newRunLog(t)
	inVirtualTime(t, log, func(t *testing.T) { play(t, seed, log) })
	t.Logf("in %.1f s", time.Since(start).Seconds())
}

// inVirtualTime runs f in a synctest bubble. Only an abandoned store, or a database that failed to open, may
// leave goroutines behind.
func inVirtualTime(t *testing.T, log *runLog, f func(*testing.T)) {
	judged := false
	defer func() {
		if judged && (log.leftBehind.Load() || onlySchedulersRemain()) {
			_ = recover() // synctest panics if goroutines remain
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		f(t)
		judged = true
	})
}

// play runs the schedule for one seed.
func play(t *testing.T, seed uint64, log *runLog) {
	log.begin()
	defer log.report(t)
	random := rand.New(rand.NewPCG(seed, 0))
	l := layoutOf(seed)
	l.graph = newMailGraph(seed)
	s := drawSchedule(random, l.nodes, *lasting).with(l.changes(random))
	if seed%4 != 3 { // otherwise membership does not change
		s = s.with(drawChanges(random, *lasting))
	}
	l.clocks = newClocks(seed, l.nodes)
	if !*noKeys {
		l.keys = newKeyAdmin(l.encryption, seed)
	}
	s = s.with(l.clocks.draw(*lasting)).with(drawSnapshots(random, *lasting)).with(drawDecisions(rand.New(rand.NewPCG(seed, 72)), *lasting))
	s = s.with(drawCredentials(rand.New(rand.NewPCG(seed, 80)), *lasting))
	log.logf("seed %d, %+v; fault schedule, in seconds:\n%s", seed, l, s)
	defer func() {
		if log.failed() {
			t.Logf("seed %d, %+v; fault schedule, in seconds:\n%s", seed, l, s)
		}
	}()
	runLoad(t, l, seed, log, func(c *Cluster, k *sink, in *load) {
		c.net.SetLatency(distances(seed))
		s.play(c, k)
		paused := c.decisions.finish(c, k)
		c.credentials.finished.Store(true)
		if !*noIncident {
			l.incident.play(c, k, in)
			in.others = c.playNodeFaults(k, in, rand.New(rand.NewPCG(seed, 5)))
		}
		in.others = append(in.others, paused...)
		c.checkUsage = true
	})
}

// distances returns random one-way latencies between nodes: up to 100 ms per pair, with 10% jitter. Clients
// and sinks have no latency. For every fourth seed it returns nil.
func distances(seed uint64) func(from, to string) time.Duration {
	if seed%4 == 2 {
		return nil
	}
	const maximum = 100 * time.Millisecond
	random := rand.New(rand.NewPCG(seed, 4))
	return func(from, to string) time.Duration {
		if from[0] != 'n' || to[0] != 'n' {
			return 0
		}
		link := fnv.New64a()
		fmt.Fprint(link, min(from, to), max(from, to))
		d := rand.New(rand.NewPCG(seed, link.Sum64())).Float64() * float64(maximum)
		return time.Duration(d * (0.9 + 0.2*random.Float64()))
	}
}

// runLoad starts a cluster under load, lets f inject faults, heals everything and checks the result.
func runLoad(t *testing.T, l layout, seed uint64, log *runLog, f func(*Cluster, *sink, *load)) verdict {
	c := NewCluster(t, l, rand.New(rand.NewPCG(seed, 1)), log)
	k := newSink(c.net, rand.New(rand.NewPCG(seed, 2)))
	k.onDelivery = c.decisions.recordDelivery
	if err := k.open(); err != nil {
		t.Fatal(err)
	}
	defer k.close()
	defer c.Close()
	in := &load{cluster: c, random: rand.New(rand.NewPCG(seed, 3)), every: 50 * time.Millisecond, again: l.again}
	c.clocks.start(c, in)
	ctx, cancel := context.WithCancel(context.Background())
	loaded := make(chan struct{})
	go func() {
		defer close(loaded)
		in.run(ctx)
	}()
	c.graph.start(ctx, c)
	f(c, k, in)
	cancel()
	c.keys.stop(c)
	c.heal(k)
	<-loaded
	c.awaitSettled()
	c.decisions.checkAgreement(c)
	c.graph.checkEarly(c)
	defer c.graph.check(c)
	c.clocks.check(c, in, k)
	return conclude(t, c, k, append(in.messages, in.others...))
}

// verdict summarizes a run without violations.
type verdict struct {
	messages []*testMessage
	copies   int             // duplicates
	doubts   map[inDoubt]int // recipients in doubt, and how often
}

// drainTime is how long the queue may take to empty after all faults have ended.
const drainTime = 15 * time.Minute

// conclude waits for the queue to empty and then checks all invariants.
func conclude(t *testing.T, c *Cluster, k *sink, messages []*testMessage) (v verdict) {
	if c.log.failed() {
		return v
	}
	start := time.Now()
	err := c.awaitEmptyQueue(drainTime)
	c.log.complainAll(c.checkCounters())
	if err != nil {
		c.log.complain("the queue does not empty: %v", err)
	}
	c.log.complainAll(c.checkReplicasEqual())
	if c.log.failed() {
		return v
	}
	v.messages = messages
	for _, name := range c.names {
		if c.machines[name].witness && c.newestMap().Encrypted() { // PROTOCOL 68
			continue
		}
		rec, err := c.readHistoryWithRetry(name)
		if err != nil {
			c.log.complain("read the history on %s: %v", name, err)
			return v
		}
		c.log.complainAll(judge(messages, k, rec, c.log))
		v.doubts = rec.doubts
		if c.log.failed() {
			return v
		}
	}
	for _, n := range k.copies {
		v.copies += n - 1
	}
	results := map[submitResult]int{}
	for _, l := range messages {
		results[l.result]++
	}
	t.Logf("%d messages: %v; %d duplicates, %d doubts; empty after %s", len(messages), results, v.copies, len(v.doubts), time.Since(start).Round(time.Second))
	c.checkDiskUsage()
	c.keys.check(c)
	return v
}
