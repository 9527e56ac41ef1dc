package limit

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// hop reports whether a next hop accepts a message at a time.
type hop func(at time.Duration) bool

// newHop returns a hop that allows n messages in each period.
func newHop(kind string, n int, period time.Duration) hop {
	var accepted []time.Duration
	var fullAt time.Duration
	return func(at time.Duration) bool {
		if kind == "bucket" {
			next := max(fullAt, at) + period/time.Duration(n)
			if next-at > period {
				return false
			}
			fullAt = next
			return true
		}
		for len(accepted) > 0 && at-accepted[0] >= period {
			accepted = accepted[1:]
			if kind == "fixed" {
				accepted = nil
			}
		}
		if len(accepted) < n {
			accepted = append(accepted, at)
			return true
		}
		return false
	}
}

// simulate delivers a backlog from nodes that each have a Pacer and 20 connections. A transaction takes 80 to 100 ms.
func simulate(accepts hop, nodes, messages int) (took time.Duration, refusals int) {
	type flight struct{ began, ends time.Time }
	type node struct {
		pacer       Pacer
		flights     []flight
		pausedUntil time.Time
	}
	random := rand.New(rand.NewPCG(1, 2))
	all := make([]node, nodes)
	start := time.Unix(1e9, 0)
	queued := messages
	for ; messages > 0 && took < time.Hour; took += 2 * time.Millisecond {
		now := start.Add(took)
		for i := range all {
			n := &all[i]
			n.flights = slices.DeleteFunc(n.flights, func(f flight) bool {
				if f.ends.After(now) {
					return false
				}
				if accepts(took) {
					messages--
					n.pacer.RecordDelivery(f.began, now)
					return true
				}
				refusals++
				queued++
				retryAt, ok := n.pacer.RecordRefusal(f.began, now)
				n.pausedUntil = retryAt
				if !ok {
					n.pausedUntil = now.Add(5 * time.Second)
				}
				return true
			})
			if queued > 0 && len(n.flights) < 20 && !now.Before(n.pausedUntil) && n.pacer.Admit(now) == 0 {
				queued--
				n.flights = append(n.flights, flight{now, now.Add(time.Duration(80+random.IntN(20)) * time.Millisecond)})
			}
		}
	}
	return took, refusals
}

func TestPacerStaysNearTheLimit(t *testing.T) {
	const s = time.Second
	for _, kind := range []string{"sliding", "fixed", "bucket"} {
		for _, c := range []struct {
			n, messages int
			period      time.Duration
		}{
			{1, 100, s}, {5, 300, s}, {14, 600, s}, {50, 3000, s}, {100, 6000, s}, {30, 900, 2 * s}, {30, 900, 3 * s}, {50, 1000, 5 * s},
			{100, 1500, 10 * s}, {100, 1500, 15 * s}, {100, 1000, 30 * s}, {30, 300, 60 * s}, {200, 1000, 60 * s}, {600, 3000, 60 * s},
		} {
			for _, nodes := range []int{1, 3} {
				if nodes >= c.n { // nodes do not coordinate their messages, so most would collide
					continue
				}
				t.Run(fmt.Sprintf("%s, %d per %s, %d nodes", kind, c.n, c.period, nodes), func(t *testing.T) {
					took, refusals := simulate(newHop(kind, c.n, c.period), nodes, c.messages)
					limit := c.period * time.Duration(c.messages) / time.Duration(c.n)
					t.Logf("%.2f of the limit, %d refusals", float64(took)/float64(limit), refusals)
					if took > limit*115/100 {
						t.Errorf("took %s, want at most 15%% more than %s", took, limit)
					}
					// The first refusal comes with all connections busy.
					if most := nodes * (40 + c.messages/8); refusals > most {
						t.Errorf("%d refusals, want at most %d", refusals, most)
					}
				})
			}
		}
	}
}

// A destination that refuses mail for a while, and then has no limit, is not slowed down for long.
func TestPacerRecoversFromPassingRefusals(t *testing.T) {
	unhindered, _ := simulate(func(time.Duration) bool { return true }, 1, 10_000)
	for _, c := range []struct{ lasts, mostLost time.Duration }{
		{200 * time.Millisecond, 15 * time.Second}, {8 * time.Second, 12 * time.Second}, {50 * time.Second, 62 * time.Second},
	} {
		first := true
		took, _ := simulate(func(at time.Duration) bool {
			defer func() { first = false }()
			return first || at > c.lasts
		}, 1, 10_000)
		if lost := took - unhindered; lost > c.mostLost {
			t.Errorf("refusals for %s cost %s, want at most %s", c.lasts, lost, c.mostLost)
		}
	}
}

func TestPacerExplainsOnlyRefusalsAfterDeliveries(t *testing.T) {
	var p Pacer
	now := time.Unix(1e9, 0)
	p.RecordDelivery(now, now)
	now = now.Add(time.Minute)
	if _, ok := p.RecordRefusal(now, now); ok {
		t.Error("a refusal a minute after the last delivery counts as a rate limit")
	}
	p.RecordDelivery(now, now)
	tests := 0
	for ok := true; ok; tests++ {
		now, ok = p.RecordRefusal(now, now)
		if tests > len(commonPeriods) {
			t.Fatal("endless refusals keep counting as a rate limit")
		}
	}
}

func TestPacerForgetsTheLimitWithoutMail(t *testing.T) {
	var p Pacer
	now := time.Unix(1e9, 0)
	p.RecordDelivery(now, now)
	now, _ = p.RecordRefusal(now, now)
	p.RecordDelivery(now, now)
	if p.Admit(now) == 0 {
		t.Fatal("messages are not spaced after a refusal")
	}
	now = now.Add(5 * time.Second)
	if p.Admit(now)+p.Admit(now) > 0 {
		t.Error("messages are still spaced after an idle time")
	}
}

func TestDeliveryLogIsBounded(t *testing.T) {
	var l deliveryLog
	now := time.Unix(1e9, 0)
	for range 300_000 {
		now = now.Add(time.Millisecond)
		l.add(now)
	}
	if n := l.countSince(now.Add(-time.Second)); n < 980 || n > 1001 || len(l.entries) > 3001 {
		t.Errorf("%d deliveries in the last second and %d entries, want about 1000 and at most 3001", n, len(l.entries))
	}
}
