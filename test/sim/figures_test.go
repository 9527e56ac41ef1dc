package sim_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"quorumta/admin"
	"quorumta/admin/api"
	"quorumta/admin/audit"
	"quorumta/admin/stats"
	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/delivery"
	"quorumta/delivery/outcome"
	"quorumta/delivery/route"
	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/state"
	"quorumta/smtp/smtptest"
)

// Whatever the next hop replies, operators do and nodes suffer, the charts, the rankings, the report, the queue counts,
// searches, events and each message's page agree with each other, on every node, and with what the next hop has received. Each run
// spans the end of a month.
func TestFiguresAgreeWithTheNextHop(t *testing.T) {
	for _, seed := range selectedSeeds([]uint64{1, 2, 3}) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			log := newRunLog(t)
			inVirtualTime(t, log, func(t *testing.T) { playFigures(t, seed, log) })
		})
	}
}

const (
	// A run has figureMessages messages, one every figureInterval.
	figureMessages = 80
	figureInterval = 500 * time.Millisecond
	figureHop      = "192.0.2.1"
	// copiedAddress gets a blind copy for the archive.
	copiedAddress = "boss@a.example"
	// An alias drops the mail of blackholeAddress, and discardTransport that of discardedAddress.
	blackholeAddress = "null@lists.example"
	discardedAddress = "void@b.example"
	discardTransport = "nowhere"
	// sandboxMailbox catches the mail of some sandboxes.
	sandboxMailbox = "qa@c.example"
)

var (
	figureDomains = []string{"a.example", "b.example", "c.example"}
	// figureAliases holds the members of each alias. The next hop rejects the addresses that start with "gone".
	figureAliases = map[string][]string{
		"team@lists.example": {"t1@a.example", "t2@b.example", "t3@b.example", "t4@c.example"},
		"old@lists.example":  {"o1@a.example", "gone-o2@c.example"},
		"lead@lists.example": {"t1@a.example"}, // redundant if the team has been expanded
	}
)

// figures adds statistics and the admin API to the nodes of a cluster, and lists the messages that they accept.
type figures struct {
	mu       sync.Mutex // guards accepted
	accepted map[mail.MessageID]state.Record
}

// configure adds to the queue options of a process.
func (f *figures) configure(p *process, o *queue.Options) {
	retention := o.Retention()
	retention.Content = time.Hour
	o.Retention = func() queue.Retention { return retention }
	o.OnApplied = func(shard uint16, index uint64, records []state.Record, changes []state.Change) {
		p.stats.OnApplied(shard, index, records, changes)
		f.mu.Lock()
		defer f.mu.Unlock()
		for _, r := range records {
			if r.Event.Kind() == event.KindAccepted {
				f.accepted[r.ID] = r
			}
		}
	}
}

// wire gives a process its statistics, which start empty, and its admin API.
func (f *figures) wire(c *Cluster, p *process, log *slog.Logger) {
	names := slices.Clone(c.names)
	peers := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == p.node.Name() })
	p.stats = stats.New(stats.Options{
		Dir: c.t.TempDir(), Process: p.node.Boot(), Shards: p.queue.HostedShards, View: p.queue.View,
		Peers: func() []string { return peers }, Call: p.node.Call, Now: p.queue.Now, Log: log,
	})
	rpc.Register(p.node, p.stats.Handlers())
	bounce := func(ctx context.Context, id mail.MessageID, only []uint32, by, reason string) error {
		err := delivery.ErrNotLeader
		for _, name := range names {
			if other := c.process(name); other != nil && errors.Is(err, delivery.ErrNotLeader) && other.gate.enter() {
				err = other.delivery.Bounce(ctx, id, only, by, reason)
				other.gate.inside.Done()
			}
		}
		return err
	}
	server := admin.NewServer(admin.Dependencies{
		Node: p.node, Queue: p.queue, Log: log, Bounce: bounce,
		Destinations: admin.NewDestinations(p.node, p.queue, &admin.DeliverySites{Deliverer: p.delivery}),
		Records:      admin.Records{Stats: p.stats, Audit: audit.New(audit.Options{Node: p.node.Name(), Queue: p.queue, Log: log})},
		Explain:      func(context.Context, mail.MessageID, bool) map[uint32]admin.Explanation { return nil },
	})
	p.admin = server.ClientFor("op", api.Permissions{Role: string(control.RoleAdmin)})
}

// figureRouters returns the routers for the aliases, the blind copy, the discards and the next hop.
func figureRouters() (routers []route.Router) {
	env := mustSucceed(policy.NewEnv(nil, nil))
	redirect := func(address string, targets []string, unseen bool) {
		local := parse(address).Local
		routers = append(routers, route.Router{
			Name: local, If: mustSucceed(env.Condition("rcpt.local == " + strconv.Quote(local))),
			Redirect: &route.Redirect{Data: mustSucceed(env.Text(strconv.Quote(strings.Join(targets, ", ")))), Unseen: unseen},
		})
	}
	for alias, members := range figureAliases {
		redirect(alias, members, false)
	}
	redirect(copiedAddress, []string{"archive@c.example"}, true)
	redirect(blackholeAddress, []string{":blackhole:"}, false)
	discard := route.Router{Name: "void", If: mustSucceed(env.Condition(`rcpt.local == "void"`)), Accept: discardTransport}
	discard.HostOptions.Templates.Transports = map[string]route.TransportInfo{discardTransport: {Discards: true}}
	return append(routers, discard, route.Router{Name: "hop", Hosts: [][]string{{figureHop}}})
}

// newMoodyHop returns a next hop that rejects some addresses. Until calm, it also defers recipients and takes its time
// to accept content, so that operators act on mail that is being sent.
func newMoodyHop(seed uint64, calm time.Time) *smtptest.NextHop {
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(seed, 2))
	roll := func() int {
		mu.Lock()
		defer mu.Unlock()
		if time.Now().After(calm) {
			return 0
		}
		return random.IntN(10)
	}
	return &smtptest.NextHop{
		OnRcpt: func(_ smtptest.Message, to string) error {
			switch {
			case roll() >= 7:
				return smtptest.ReplyError("452 4.2.2 Mailbox is full")
			case strings.HasPrefix(to, "gone"):
				return smtptest.ReplyError("550 5.1.1 User unknown")
			}
			return nil
		},
		OnData: func(smtptest.Message) error {
			time.Sleep(time.Duration(roll()) * 300 * time.Millisecond) // of virtual time
			return nil
		},
	}
}

// hangingListener makes the next hop close some connections instead of acknowledging a message that it has accepted.
type hangingListener struct {
	net.Listener
	hangsUp func() bool
}

// newHangingListener returns a listener whose connections hang up until calm.
func newHangingListener(l net.Listener, seed uint64, calm time.Time) hangingListener {
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(seed, 4))
	return hangingListener{l, func() bool {
		mu.Lock()
		defer mu.Unlock()
		return time.Now().Before(calm) && random.IntN(10) == 0
	}}
}

func (l hangingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return hangingConn{conn, l.hangsUp}, nil
}

type hangingConn struct {
	net.Conn
	hangsUp func() bool
}

func (c hangingConn) Write(reply []byte) (int, error) {
	if bytes.Contains(reply, []byte("queued")) && c.hangsUp() {
		return 0, errors.Join(net.ErrClosed, c.Close())
	}
	return c.Conn.Write(reply)
}

// playFigures sends mail and acts on it during faults, and then compares the figures.
func playFigures(t *testing.T, seed uint64, log *runLog) {
	const lasting = figureMessages * figureInterval
	midnight := time.Date(2000, time.February, 1, 0, 0, 0, 0, time.UTC)
	time.Sleep(time.Until(midnight) - lasting/2) // of virtual time
	log.begin()
	defer log.report(t)
	f := &figures{accepted: map[mail.MessageID]state.Record{}}
	graph := &mailGraph{routers: figureRouters(), repeatDelay: outcome.DefaultRepeatDelay}
	c := NewCluster(t, layout{nodes: 3, figures: f, graph: graph}, rand.New(rand.NewPCG(seed, 1)), log)
	hop := newMoodyHop(seed, midnight.Add(lasting))
	defer hop.Serve(t, newHangingListener(mustSucceed(c.net.Host("sink1").Listen(figureHop+":25")), seed, midnight.Add(lasting)))()
	defer c.Close()
	c.settle()

	var stories sync.WaitGroup
	for i := range figureMessages {
		story := &figureStory{cluster: c, number: i, random: rand.New(rand.NewPCG(seed, uint64(100+i)))}
		stories.Go(func() {
			time.Sleep(time.Duration(i) * figureInterval) // of virtual time
			story.play()
		})
	}
	c.playFigureFaults(rand.New(rand.NewPCG(seed, 3)), time.Now().Add(lasting))
	stories.Wait()
	time.Sleep(2 * time.Minute) // of virtual time, during which no hang-up is repeated
	mustSucceed(c.process(c.names[0]).admin.Change(t.Context(), api.ProcQueueAction, api.ActionRequest{Action: api.ActionRetry, All: true, By: "op"}))
	time.Sleep(time.Minute) // of virtual time, after which only held mail is queued
	f.check(c, hop)
}

// playFigureFaults disturbs one node at a time. It spares the first, because only a node that was running can count
// a minute's statistics.
func (c *Cluster) playFigureFaults(random *rand.Rand, until time.Time) {
	for time.Now().Before(until) {
		time.Sleep(between(random, 3*time.Second, 8*time.Second)) // of virtual time
		name := c.names[1+random.IntN(2)]
		_ = c.transferLeadership(cluster.ShardID(1+random.IntN(3)), name) // if it fails, the fault only matters less
		time.Sleep(3 * time.Second)
		fault := random.IntN(3)
		c.log.logf("fault %d on %s", fault, name)
		switch fault {
		case 0:
			c.Crash(name)
		case 1:
			c.Stop(name)
		default:
			for _, other := range c.names {
				if other != name {
					c.net.Partition(name, other)
				}
			}
		}
		time.Sleep(between(random, time.Second, 6*time.Second))
		c.net.Heal()
		c.Start(name)
	}
}

// figureStory is one message and what operators do with it. All of its addresses differ.
type figureStory struct {
	cluster *Cluster
	random  *rand.Rand
	number  int
	id      mail.MessageID
	from    string
	to      []string
	// addresses counts the addresses generated.
	addresses int
}

// play submits the message and takes some actions. Any step may fail, because of a fault or the message's state.
func (s *figureStory) play() {
	s.onAnyNode("submit", s.submit)
	for range s.random.IntN(5) {
		time.Sleep(between(s.random, 0, 3*time.Second)) // of virtual time
		if s.id != "" {
			s.onAnyNode("act", s.act)
		}
	}
}

// onAnyNode runs a step on a random node, unless that is down.
func (s *figureStory) onAnyNode(name string, step func(context.Context, *process) error) {
	p := s.cluster.process(s.cluster.memberAt(s.random.IntN(3)))
	if p == nil || !p.gate.enter() {
		return
	}
	defer p.gate.inside.Done()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := step(ctx, p); err != nil {
		s.cluster.log.logf("message %d (%s): %s: %v", s.number, s.id, name, err)
	}
}

// newAddress returns an address that the message has not had.
func (s *figureStory) newAddress() string {
	s.addresses++
	local := []string{"gone", "user", "user", "user"}[s.random.IntN(4)]
	return fmt.Sprintf("%s%d@%s", local, s.addresses, figureDomains[s.random.IntN(len(figureDomains))])
}

func (s *figureStory) submit(_ context.Context, p *process) (err error) {
	m := intake.Submission{HeaderID: fmt.Sprintf("<figure%d@sim>", s.number), Client: event.Client{IP: "192.0.2.9"}}
	m.Application.Name = []string{"", "shop", "news"}[s.random.IntN(3)]
	if s.random.IntN(6) > 0 {
		s.from = fmt.Sprintf("s%d@from.example", s.number)
		m.Envelope.From = parse(s.from)
	}
	if s.random.IntN(5) == 0 {
		m.Sandbox = event.Sandbox{Application: "staging", Except: []string{"a.example"}}
		if s.random.IntN(2) == 0 {
			m.Sandbox.To = parse(sandboxMailbox)
		}
	}
	for range 1 + s.random.IntN(3) {
		s.to = append(s.to, s.newAddress())
	}
	for _, special := range []string{"team@lists.example", "lead@lists.example", "old@lists.example", copiedAddress, blackholeAddress, discardedAddress} {
		if s.random.IntN(4) == 0 {
			s.to = append(s.to, special)
		}
	}
	for _, to := range s.to {
		m.Envelope.Recipients = append(m.Envelope.Recipients, mail.Recipient{Address: parse(to)})
	}
	s.id, err = submitGraphMessage(p.queue, m)
	return err
}

// act takes a random action, on the whole message or on its recipients in one domain.
func (s *figureStory) act(ctx context.Context, p *process) (err error) {
	id := s.id
	var selection api.Selection
	if s.from != "" && s.random.IntN(2) == 0 {
		id = ""
		selection = api.Selection{Sender: s.from, Domain: figureDomains[s.random.IntN(len(figureDomains))]}
	}
	one := s.to[s.random.IntN(len(s.to))]
	actions := []api.Action{api.ActionHold, api.ActionHold, api.ActionRelease, api.ActionRetry, api.ActionRemove}
	switch n := s.random.IntN(len(actions) + 5); n - len(actions) {
	case 0:
		_, err = p.admin.Change(ctx, api.ProcQueueBounce, api.BounceRequest{ID: id, Selection: selection, By: "op", Reason: "a test"})
	case 1:
		_, err = p.admin.Change(ctx, api.ProcQueueEdit, api.EditRequest{ID: s.id, Replace: []api.Replacement{{Old: one, New: s.newAddress()}}, By: "op"})
	case 2:
		_, err = p.admin.Change(ctx, api.ProcQueueEdit, api.EditRequest{ID: s.id, Drop: []string{one}, Add: []string{s.newAddress()}, By: "op"})
	case 3, 4:
		time.Sleep(5 * time.Second) // of virtual time, for the message to complete
		to := []string{s.newAddress(), one}[s.random.IntN(2)]
		_, err = p.admin.Call(ctx, api.ProcQueueResend, api.ResendRequest{ID: s.id, To: []string{to}, By: "op"})
	default:
		_, err = p.admin.Change(ctx, api.ProcQueueAction, api.ActionRequest{Action: actions[n], ID: id, Selection: selection, By: "op"})
	}
	return err
}
