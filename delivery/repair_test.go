package delivery

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/failures"
)

const lookupFailure = "451 4.3.0 Temporary lookup failure"

func TestMailFollowsWhenItsDomainIsAccepted(t *testing.T) {
	for _, x := range []struct {
		verb, reply string
		messages    int
		restart     bool
	}{
		{"RCPT", lookupFailure, 40, false},
		{"RCPT", lookupFailure, 1, false},
		{"RCPT", lookupFailure, 4, true},
		{"RCPT", "450 4.1.2 Recipient address rejected: Domain not found", 2, true},
		{"RCPT", "450 4.1.1 Recipient address rejected: unverified address", 4, false},
		{".", "451 No", 3, true},
	} {
		withSmarthost(t, fmt.Sprint(x), func(t *testing.T, h *smarthost) {
			h.send(4, "app", "old@d#.example")
			for outage := range 2 {
				h.set(rejecting(x.verb, "@d0.", x.reply))
				h.send(x.messages, "app", fmt.Sprint("u", outage, "-#@d0.example"))
				if x.restart {
					h.restart()
					time.Sleep(2 * time.Second)
				}
				h.send(4, "app", "other@e#.example")
				if x.verb == "." { // a brief burst of such deferrals is not worth a copy
					time.Sleep(30 * time.Second)
				}
				h.set(nil)
				h.send(1, "app", "new@d0.example")
				time.Sleep(10 * time.Second)
				h.expect(4+(outage+1)*(x.messages+5), 0, false)
			}
		})
	}
}

func TestMistakenRetestCostsOneRefusal(t *testing.T) {
	for _, x := range []struct {
		verb, reply string
		want        int64
	}{
		{"DATA", "451 No", 1},
		{".", "451 No", 0},
		{"RCPT", lookupFailure, 0}, // probes have shown that the domain works
		{".", "452 4.2.2 Mailbox full", 0},
		{".", "450 4.2.0 Greylisted", 0},
	} {
		withSmarthost(t, x.reply, func(t *testing.T, h *smarthost) {
			h.send(4, "app", "old@d#.example")
			h.set(rejecting(x.verb, "bad", x.reply))
			h.send(3, "app", "bad#@d0.example")
			var refusals atomic.Int64
			h.set(func(verb, from, to string) string {
				reply := rejecting(x.verb, "bad", x.reply)(verb, from, to)
				if reply != "" {
					refusals.Add(1)
				}
				return reply
			})
			for range 4 {
				h.send(1, "app", "new@d0.example")
				time.Sleep(11 * time.Second)
			}
			if got := refusals.Load(); got != x.want {
				t.Errorf("%d more refusals, want %d", got, x.want)
			}
		})
	}
}

func TestSmallOutageEndsOnAllNodes(t *testing.T) {
	for command, outage := range map[string]time.Duration{"DATA": 20 * time.Second, ".": 310 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			var nodes [2]*testNode
			var tables [2]*failures.Table
			for i := range tables {
				tables[i] = failures.New(failures.Options{
					Name: fmt.Sprint(i), OtherMembers: func() []string { return []string{"other"} },
					Send: func(ctx context.Context, _ string, b failures.Batch) (failures.Batch, error) {
						return tables[1-i].HandleBatch(ctx, b)
					},
				})
			}
			for i := range nodes {
				nodes[i] = open(t, func(o *Options) { o.Failures = tables[i] })
				nodes[i].smarthost().reply = always(command, "451 4.7.1 Service unavailable - try again later")
				nodes[i].submit(nil, "ann@else.example")
			}
			time.Sleep(outage)
			for _, h := range nodes {
				h.remote("smarthost.example").change(func(r *remote) { r.reply, r.received = nil, nil })
			}
			nodes[0].submit(nil, "new@else.example")
			time.Sleep(10 * time.Second)
			eachOnce(t, 2, nodes[0].remote("smarthost.example"))
			eachOnce(t, 1, nodes[1].remote("smarthost.example"))
		})
	}
}

func TestOutageFollowsTheCurrentReply(t *testing.T) {
	const first = "451 4.3.0 Temporary system problem"
	for want, next := range map[string]hopPolicy{
		"Account suspended": rejecting("MAIL", "", "554 5.7.1 Account suspended"),
		"Queue file":        rejecting(".", "", "451 4.3.5 Queue file write error"),
		"Temporary system": func(verb, from, to string) string {
			return rejecting("RCPT", "odd@", relayDenied)(verb, from, to) + rejecting("DATA", "", first)(verb, from, to)
		},
	} {
		withSmarthost(t, want, func(t *testing.T, h *smarthost) {
			h.set(rejecting("DATA", "", first))
			h.send(20, "app", "u@d#.example")
			h.set(next)
			h.send(1, "app", "odd@else.example")
			time.Sleep(3 * time.Minute)
			got := h.delivery.refusingSites()
			if len(got) != 1 || !strings.Contains(got[0].Reply, want) || got[0].Duration < 3*time.Minute {
				t.Errorf("refusing hops: %+v", got)
			}
		})
	}
}
