package delivery

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/failures"
	"quorumta/delivery/limit"
	"quorumta/delivery/retry"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue"
)

// quietCluster is a cluster of three nodes that share limits and failures, and whose delivery can skip time.
type quietCluster struct {
	*replicas
	skipped atomic.Int64
}

// quietHosts lists the hosts of a quietCluster. Mail for relayed.example goes to the first two.
var quietHosts = []string{"primary.example", "backup.example", "limited.example", "rare.example", "busy.example"}

func openQuietCluster(t *testing.T) *quietCluster {
	c := &quietCluster{}
	names := []string{"n1", "n2", "n3"}
	tables := map[string]*failures.Table{}
	for i, name := range names {
		tables[name] = failures.New(failures.Options{
			Name: name, Now: c.now, OtherMembers: func() []string { return slices.Concat(names[:i], names[i+1:]) },
			Send: func(ctx context.Context, to string, b failures.Batch) (failures.Batch, error) {
				return tables[to].HandleBatch(ctx, b)
			},
		})
	}
	c.replicas = openReplicatedQueues(t, queue.Options{Log: slog.New(slog.DiscardHandler)}, func(o *Options) {
		o.Now = c.now
		o.Failures = tables[o.Process.Node]
		o.Sites.Permit = func(key string, connections int) site.Permit { return o.Queue.Permit(key, connections) }
		o.Retry, _ = retry.New(nil, retry.Options{})
		o.Rules.SiteLimits = func(d limit.Destination) (site, address *limit.Rule) {
			if d.Domain == "limited.example" {
				site = &limit.Rule{Connections: 1}
			}
			return site, nil
		}
	})
	c.change(func(*remote) {}, quietHosts...)
	relayed := route.Router{Name: "relayed", If: condition(t, `rcpt.domain == "relayed.example"`)}
	for _, host := range quietHosts[:2] {
		relayed.HostOptions.Upstreams = append(relayed.HostOptions.Upstreams, route.Upstream{Hosts: [][]string{{host}}})
	}
	for _, h := range c.all() {
		h.rules(func(r *Rules) { r.Router = table(t, h.testNet, relayed, internet()) })
	}
	return c
}

func (c *quietCluster) now() time.Time { return time.Now().Add(time.Duration(c.skipped.Load())) }

// rest lets d pass. Only its end is simulated in full, which is long enough for the permits to become dormant. The rest
// is skipped in steps that are too small to count as clock jumps.
func (c *quietCluster) rest(d time.Duration) {
	const simulated, step = 90 * time.Second, 50 * time.Second
	for range (d - simulated) / step {
		c.skipped.Add(int64(step))
		for _, h := range c.all() {
			h.delivery.failures.ClockLag(time.Time{})
		}
	}
	time.Sleep(simulated)
}

// change modifies hosts for all nodes.
func (c *quietCluster) change(f func(*remote), hosts ...string) {
	for _, h := range c.all() {
		for _, host := range hosts {
			h.remote(host).change(f)
		}
	}
}

// playDay sends mail, and stages a brief outage that no success ends at some hosts. It returns what an operator saw.
func (c *quietCluster) playDay(t *testing.T) (seen []string) {
	h := c.leader
	h.submit(nil, "ann@limited.example", "ann@relayed.example", "ann@busy.example")
	c.drained(2 * time.Second)
	time.Sleep(5 * time.Second) // idle connections close

	c.change(func(r *remote) { r.refuse = true }, "primary.example", "backup.example", "rare.example")
	c.change(func(r *remote) { r.reply = always("RCPT TO:<bob", "450 4.2.1 Mailbox busy") }, "busy.example")
	h.submit(nil, "bob@relayed.example")
	abandoned := []mail.MessageID{h.submit(nil, "bob@rare.example"), h.submit(nil, "bob@busy.example")}
	time.Sleep(15 * time.Second)
	for _, f := range h.delivery.failingSites() {
		seen = append(seen, fmt.Sprintf("%s has been failing for %v", f.Site, f.Duration.Round(time.Minute)))
	}
	slices.Sort(seen)
	for _, id := range abandoned {
		waits, queued := h.delivery.Explain(id)
		if !queued {
			t.Fatalf("a message has bounced: %s", h.history(id))
		}
		w := waits[0]
		seen = append(seen, fmt.Sprintf("retry step %s, expires in %v", w.Step, time.Until(w.Expires).Round(time.Hour)))
		if err := h.ApplyAction(t.Context(), queue.ActionRemove, id, "op", "test"); err != nil {
			t.Fatal(err)
		}
	}
	c.change(func(r *remote) { r.refuse = false }, "primary.example")
	c.drained(10 * time.Second)
	time.Sleep(5 * time.Second)
	return seen
}

// The periods exceed the lifetimes of permits, delegations, evidence, retry schedules and failure histories in turn.
func TestQuietPeriodsChangeNothing(t *testing.T) {
	testenv.SkipIfShort(t, "simulates a cluster")
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		c := openQuietCluster(t)
		want := c.playDay(t)
		if len(want) != 5 {
			t.Fatalf("want three failing destinations and two deferrals: %q", want)
		}
		for _, quiet := range []time.Duration{70 * time.Minute, 13 * time.Hour, 2 * day, 5 * day, 8 * day, 40 * day} {
			c.rest(quiet)
			if got := c.playDay(t); !slices.Equal(got, want) {
				t.Errorf("after %v:\n%s\nwant:\n%s", quiet, strings.Join(got, "\n"), strings.Join(want, "\n"))
			}
		}
	})
}

func TestOutageKeepsItsStartWhileMailWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) {
			o.Retry = every(t, 100*time.Second, 96*time.Hour)
			o.Limits.MaxJobWait = 30 * time.Second
			o.Sites.MaxBackoff = 10 * time.Second
		})
		h.remote("down.example").refuse = true
		for range 3 {
			h.submit(nil, "ann@down.example")
			time.Sleep(80 * time.Second)
		}
		if failing := h.delivery.failingSites(); len(failing) != 1 || failing[0].Duration < 230*time.Second {
			t.Errorf("failing destinations: %+v, want one for four minutes", failing)
		}
	})
}
