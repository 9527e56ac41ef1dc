package sim_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"quorumta/queue"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// clocks are the wall clocks of a run, and the errors that they make (PROTOCOL 20). The methods
// of a nil *clocks do nothing, and its clocks are right.
type clocks struct {
	random *rand.Rand // used by the goroutine that plays the run

	mu  sync.Mutex
	all time.Duration            // how far every clock is ahead
	own map[string]time.Duration // how much further a node's clock is ahead
}

const (
	// If all clocks are wrong together, nothing can detect it. Such an error is longer than
	// drainTime, so that delayed mail is noticed, and shorter than the deduplication window.
	minCommonError, maxCommonError = 20 * time.Minute, 100 * time.Minute
	// clockTolerance covers the comparison of clocks over a network, and commit latency.
	clockTolerance = 5 * time.Second
	probeKey       = "sim/clock"
)

// newClocks returns clocks that are all ahead at the first start. If it can be outvoted, one of
// them is wrong by days as well.
func newClocks(seed uint64, nodes int) *clocks {
	k := &clocks{random: rand.New(rand.NewPCG(seed, 20)), own: map[string]time.Duration{}}
	k.all = between(k.random, minCommonError, maxCommonError)
	if nodes >= 3 {
		k.own[fmt.Sprintf("n%d", 1+k.random.IntN(nodes))] = k.largeError()
	}
	return k
}

func (k *clocks) largeError() time.Duration {
	return between(k.random, 2*time.Minute, 400*24*time.Hour) * time.Duration(1-2*k.random.IntN(2))
}

// forNode returns the wall clock of a node.
func (k *clocks) forNode(name string) func() time.Time {
	if k == nil {
		return time.Now
	}
	return func() time.Time {
		k.mu.Lock()
		defer k.mu.Unlock()
		return time.Now().Add(k.all + k.own[name])
	}
}

// set makes all clocks wrong by all, and that of one node by own more.
func (k *clocks) set(all time.Duration, name string, own time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.all, k.own = all, map[string]time.Duration{name: own}
}

func (k *clocks) correct() { k.set(0, "", 0) }

// draw returns clock errors that follow each other: one clock is wrong, from a restart or while
// its node runs, or all clocks are behind.
func (k *clocks) draw(duration time.Duration) (s schedule) {
	r := k.random
	for at := between(r, 3*time.Second, 15*time.Second); at < duration; at += between(r, 15*time.Second, 40*time.Second) {
		f := fault{at: at, duration: between(r, time.Second, 12*time.Second)}
		node, by, restart := r.IntN(maxMembers), k.largeError(), r.IntN(3) == 0
		f.name = fmt.Sprintf("the clock of %s is off by %s, restart: %t", nth(node), by, restart)
		f.begin = func(c *Cluster, _ *sink) func() {
			if name := c.memberAt(node); len(c.names) >= 3 {
				k.set(0, name, by)
				if restart && c.process(name) != nil {
					c.Crash(name)
					c.Start(name)
				}
			}
			return k.correct
		}
		if r.IntN(3) == 0 {
			behind := between(r, minCommonError, maxCommonError)
			f.name = fmt.Sprintf("all clocks are behind by %s", behind)
			f.begin = func(*Cluster, *sink) func() { k.set(-behind, "", 0); return k.correct }
		}
		s = append(s, f)
	}
	return s
}

// start has the cluster accept some mail and a shared key-value entry while the clocks are ahead, and corrects
// the clocks. The rest of the run then has timestamps that are in the future. It is called before any other
// mail is submitted, because scheduled mail cannot wait while every clock is ahead.
func (k *clocks) start(c *Cluster, in *load) {
	if k == nil {
		return
	}
	defer time.Sleep(time.Second) // of virtual time: the nodes compare their clocks again
	defer k.correct()
	for _, name := range c.names {
		if c.process(name) == nil {
			return // an initial member is late, so no mail may be accepted yet
		}
	}
	for _, name := range c.names {
		submitProbe(in, name, time.Time{}, 10*time.Second)
	}
	q := c.process(c.names[0]).queue
	for range 20 { // notes need the format version, which the new cluster may still be agreeing on
		if q.SetEntry(context.Background(), probeKey, "x", q.Now().Add(10*time.Second)) == nil {
			break
		}
		time.Sleep(500 * time.Millisecond)
	}
}

// submitProbe submits messages to a node until one is acknowledged, and returns it. It returns nil after the
// timeout.
func submitProbe(in *load, node string, release time.Time, timeout time.Duration) *testMessage {
	for end := time.Now().Add(timeout); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		l := &testMessage{id: fmt.Sprint(len(in.messages) + 1), at: time.Now(), node: node, to: []string{"r0@sink1.example"}, size: 100, release: release}
		in.messages = append(in.messages, l)
		if in.submitDirect(l); l.result == acknowledged {
			return l
		}
	}
	return nil
}

// check verifies, after all faults have ended, that no clock error has done lasting damage. That
// deferred mail is retried is checked by draining the queue.
func (k *clocks) check(c *Cluster, in *load, sink *sink) {
	if k == nil || c.log.failed() || c.inOneZone() {
		return
	}
	time.Sleep(11 * time.Second) // of virtual time: every node has compared its clock again
	node, release := c.names[0], time.Now().Add(10*time.Second)
	l := submitProbe(in, node, release, time.Minute)
	if l == nil {
		c.log.complain("CLOCK: %s accepts no mail although all faults have ended: %s", node, in.messages[len(in.messages)-1].reply)
		return
	}
	q := c.process(node).queue
	if _, noted := q.GetEntry(probeKey); noted {
		c.log.complain("CLOCK: a note with a TTL of 10 s still exists")
	}
	c.log.complainAll(checkListed(q, l))
	time.Sleep(time.Until(release) - time.Second)
	sink.mu.Lock()
	defer sink.mu.Unlock()
	if time.Now().Before(release) && sink.copies[copyOf{l.id, l.to[0]}] > 0 {
		c.log.complain("CLOCK: scheduled message %s (%s) has arrived early", l.id, l.queued)
	}
}

// checkListed checks the times of the queued messages, and that the scheduled message is among them.
func checkListed(q *queue.Queue, scheduled *testMessage) (faults []string) {
	listed := false
	for cursor, more := "", true; more; {
		page, err := q.List(context.Background(), query.Selection{}, cursor, 1000)
		if err != nil {
			return append(faults, fmt.Sprintf("CLOCK: list the queue: %v", err))
		}
		now := time.Now()
		for _, m := range page.Messages {
			probe := m.Accepted.ID == scheduled.queued
			listed = listed || probe
			if m.At.Sub(now) > clockTolerance || probe && scheduled.at.Sub(m.At) > clockTolerance {
				faults = append(faults, fmt.Sprintf("CLOCK: %s was accepted %s from now", m.Accepted.ID, m.At.Sub(now)))
			}
			for _, r := range m.Recipients {
				if r.Phase == state.Pending && r.Due.Sub(now) > drainTime && !r.Due.Equal(m.Accepted.Due) {
					faults = append(faults, fmt.Sprintf("CLOCK: %s is retried only in %s", m.Accepted.ID, r.Due.Sub(now)))
				}
			}
		}
		cursor, more = page.Cursor, page.Cursor != ""
	}
	if !listed && time.Now().Before(scheduled.release) {
		faults = append(faults, fmt.Sprintf("CLOCK: scheduled message %s (%s) is not listed", scheduled.id, scheduled.queued))
	}
	return faults
}
