package sim_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/delivery"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/suspension"
	"quorumta/delivery/transport"
	"quorumta/dns"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue"
	"quorumta/queue/intake"
)

// mailGraph is a random configuration of aliases, lists, copies and upstreams in which many
// addresses are rejected, together with a light load that uses it. Its addresses are all in
// graphDomain, so the senders of the main load are not affected. A nil mailGraph does nothing.
type mailGraph struct {
	random  *rand.Rand // used by one goroutine at a time
	routers []route.Router
	copyTo  mail.Address
	text    strings.Builder // describes the routers
	sending sync.WaitGroup
	cancel  context.CancelFunc // ends the load
	// repeatDelay, unless it is 0, replaces the simulation's short wait after an unanswered final dot.
	repeatDelay time.Duration
	// submitted counts the graph's messages, and rejected the recipients of DSNs that were rejected.
	submitted, rejected atomic.Int64
}

const (
	graphDomain  = "@sink2.example"
	graphAliases = 4
	// backupUpstream is the upstream that the operator suspends.
	backupUpstream = "192.0.2.2"
)

// newMailGraph generates the graph for a seed.
func newMailGraph(seed uint64) *mailGraph {
	g := &mailGraph{random: rand.New(rand.NewPCG(seed, 58))}
	env := mustSucceed(policy.NewEnv(nil, nil))
	add := func(name, condition string, targets []string, owner string, unseen bool) {
		r := route.Router{Name: name, If: mustSucceed(env.Condition(condition))}
		r.Redirect = &route.Redirect{Data: mustSucceed(env.Text(strconv.Quote(strings.Join(targets, ", ")))), Unseen: unseen}
		if owner != "" {
			r.Recipient.ErrorsTo = mustSucceed(env.Text(strconv.Quote(owner)))
		}
		g.routers = append(g.routers, r)
		fmt.Fprintf(&g.text, "  %s: %v, owner %q, copy %t\n", name, targets, owner, unseen)
	}
	if g.random.IntN(2) == 0 {
		add("bcc", `rcpt.local.contains("graph") || rcpt.local == "postmaster"`, g.addresses(1), "", true)
	}
	postmaster := g.addresses(2)
	if seed%4 != 0 {
		postmaster[0] = "nobody-graph" + graphDomain
	}
	add("postmaster", `rcpt.local == "postmaster"`, postmaster, "", false)
	for i := range graphAliases {
		name, owner := fmt.Sprint("graph-alias", i), ""
		if g.random.IntN(3) == 0 {
			owner = g.address()
		}
		add(name, "rcpt.local == "+strconv.Quote(name), g.addresses(3), owner, g.random.IntN(4) == 0)
	}
	g.routers = append(g.routers, route.Router{
		Name: "upstreams", If: mustSucceed(env.Condition(`rcpt.local == "blocked"`)),
		HostOptions: route.HostOptions{Upstreams: []route.Upstream{{Hosts: [][]string{{"192.0.2.1"}}}, {Hosts: [][]string{{backupUpstream}}}}},
	}, route.Router{Name: "internet", MX: true})
	if g.random.IntN(3) == 0 {
		g.copyTo = parse(g.address())
	}
	return g
}

func mustSucceed[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// address returns an alias, a rejected address, a mailbox or the postmaster.
func (g *mailGraph) address() string {
	n := strconv.Itoa(g.random.IntN(graphAliases))
	locals := []string{"graph-alias" + n, "graph-alias" + n, "nobody-graph" + n, "nobody-graph" + n, "graph-user" + n, "postmaster"}
	return locals[g.random.IntN(len(locals))] + graphDomain
}

// addresses returns between one and limit addresses.
func (g *mailGraph) addresses(limit int) (list []string) {
	for range 1 + g.random.IntN(limit) {
		list = append(list, g.address())
	}
	return list
}

// configure adds the graph to the delivery rules of a node.
func (g *mailGraph) configure(view nodeView, r delivery.Rules) delivery.Rules {
	if g != nil {
		r.Router = view.newRouter(graphZone{graph: g}, g.routers)
		r.RepeatDelay = cmp.Or(g.repeatDelay, r.RepeatDelay)
		r.Transports = map[string]site.Transport{discardTransport: {Local: transport.Discard{}}}
		r.DSN.DoubleBounces, r.DSN.BounceCopyTo = true, g.copyTo
		r.OnResult = func(_ context.Context, f *policy.Input, failed bool) {
			if f.IsDSN && failed {
				g.rejected.Add(1)
			}
		}
	}
	return r
}

// graphZone stops all mail when far more DSNs are rejected than any graph explains. A bounce loop
// grows too fast to be judged otherwise; the history and the full queue then fail the run.
type graphZone struct {
	zone
	graph *mailGraph
}

// LookupMX implements route.Resolver.
func (z graphZone) LookupMX(ctx context.Context, domain string) ([]dns.MX, dns.Origin, error) {
	const maxRejectedPerMessage = 200
	if z.graph.rejected.Load() > maxRejectedPerMessage*(2+z.graph.submitted.Load()) {
		return nil, dns.Origin{}, dns.ErrTemporary
	}
	return z.zone.LookupMX(ctx, domain)
}

// start submits one message every two seconds until ctx ends.
func (g *mailGraph) start(ctx context.Context, c *Cluster) {
	if g == nil {
		return
	}
	ctx, g.cancel = context.WithCancel(ctx)
	c.log.logf("mail graph, with copy_to <%s>:\n%s", g.copyTo, g.text.String())
	g.sending.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-ctx.Done():
				return
			case <-time.After(2 * time.Second):
			}
			g.submitted.Add(1)
			node, script := c.memberAt(g.random.IntN(60)), g.drawScript(i)
			g.sending.Go(func() {
				p := c.process(node)
				if p == nil || !p.gate.enter() {
					return
				}
				defer p.gate.inside.Done()
				ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
				defer cancel()
				if err := script(ctx, p.queue); err != nil { // expected during faults
					c.log.logf("graph message %d on %s: %v", i, node, err)
				}
			})
		}
	})
}

// stop ends the graph's load early.
func (g *mailGraph) stop() {
	if g != nil {
		g.cancel()
	}
}

// drawScript returns what a client and an operator do with the i-th message.
func (g *mailGraph) drawScript(i int) func(context.Context, *queue.Queue) error {
	s := intake.Submission{HeaderID: fmt.Sprintf("<graph%d@sim>", i)}
	if g.random.IntN(4) > 0 {
		s.Envelope.From = parse(g.address())
	}
	s.Envelope.Recipients = []mail.Recipient{{Address: parse(g.address())}}
	switch i % 4 {
	case 1: // scheduled, then retried and edited
		s.ReleaseAt = time.Now().Add(between(g.random, 5*time.Second, 20*time.Second))
		add := queue.RecipientEdit{Add: []mail.Address{parse("graph-added" + graphDomain)}}
		return func(ctx context.Context, q *queue.Queue) error {
			id, err := submitGraphMessage(q, s)
			if err == nil {
				err = q.ApplyAction(ctx, queue.ActionRetry, id, "op", "")
			}
			if err == nil {
				err = q.Edit(ctx, id, add, "op", "")
			}
			return err
		}
	case 3: // rejected by one upstream while the other is suspended
		s.Envelope.Recipients[0].Address = parse("blocked" + graphDomain)
		return func(ctx context.Context, q *queue.Queue) error {
			err := q.SetEntry(ctx, suspension.Key(suspension.SubjectSite, backupUpstream), "", time.Now().Add(12*time.Second))
			if err == nil {
				time.Sleep(time.Second) // of virtual time, for the other nodes to learn of it
				_, err = submitGraphMessage(q, s)
			}
			return err
		}
	}
	return func(_ context.Context, q *queue.Queue) error {
		_, err := submitGraphMessage(q, s)
		return err
	}
}

func submitGraphMessage(q *queue.Queue, s intake.Submission) (mail.MessageID, error) {
	u, err := q.Begin(context.Background(), nil, nil, func(mail.MessageID) []byte { return nil })
	if err != nil {
		return "", err
	}
	if _, err := u.Write([]byte("Message-ID: " + s.HeaderID + "\r\n\r\nx\r\n")); err != nil {
		u.Abort()
		return "", err
	}
	return u.Commit(s)
}
