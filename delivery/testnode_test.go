package delivery

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster"
	"quorumta/delivery/dsn"
	"quorumta/delivery/retry"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/dns"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

// testNode is a single-node relay without an SMTP server, connected to in-memory hosts.
type testNode struct {
	*queue.Queue
	*testNet
	t        testing.TB
	delivery *Deliverer
	stop     func()
	jumped   atomic.Int64 // offset of the wall clock
	restart  func()       // replaces the Deliverer with a fresh one
	// whileStopped, unless nil, is called during a restart and may change the options.
	whileStopped func(*Options)
}

// now returns the node's wall clock time.
func (h *testNode) now() time.Time { return time.Now().Add(time.Duration(h.jumped.Load())) }

// open starts a testNode. change, if non-nil, modifies its options.
func open(t testing.TB, change func(*Options)) *testNode {
	t.Helper()
	return openLogged(t, slog.New(slog.NewTextHandler(t.Output(), nil)), change)
}

// openLogged is like open, but logs to log.
func openLogged(t testing.TB, log *slog.Logger, change func(*Options)) *testNode {
	t.Helper()
	return openQueue(t, queue.Options{Log: log}, change)
}

// openQueue is like open, but starts from the given options for the queue.
func openQueue(t testing.TB, queueOptions queue.Options, change func(*Options)) *testNode {
	t.Helper()
	log := cmp.Or(queueOptions.Log, slog.New(slog.NewTextHandler(t.Output(), nil)))
	node, err := cluster.Open(cluster.Options{Name: "n1", Shards: 1, FS: vfs.NewMem(), MemoryBytes: 16 << 20, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	h := &testNode{t: t, testNet: &testNet{remotes: map[string]*remote{}}}
	queueOptions.Log, queueOptions.SpoolDir, queueOptions.Now = log, t.TempDir(), h.now
	h.Queue = queue.New(node, queueOptions)
	o := Options{
		Process: h.Process(),
		Queue:   h.Queue,
		Now:     h.now,
		Router:  table(t, h.testNet, route.Router{Name: "internet", MX: true}),
		Retry:   every(t, 15*time.Minute, 96*time.Hour),
		DSN:     &dsn.Builder{Hostname: "us.example"},
		Sites: site.Options{
			SMTP: smtpclient.Options{Hostname: "us.example"}, Dial: h.testNet.dial,
		},
		Log: log,
	}
	if change != nil {
		change(&o)
	}
	if h.delivery, err = New(o); err != nil {
		t.Fatal(err)
	}
	o.Rules = Rules{}
	inner, stopInner := context.WithCancel(context.Background())
	outer, stopOuter := context.WithCancel(context.Background())
	done := make(chan error, 3)
	go func() { done <- node.Run(inner) }()
	go func() { done <- h.Queue.Run(inner) }()
	delivered := make(chan error, 1)
	go func() { delivered <- h.delivery.Run(outer) }()
	h.restart = func() {
		stopOuter()
		if err := <-delivered; err != nil && !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		again := o
		again.Rules = *h.delivery.rules.Load()
		if h.whileStopped != nil {
			h.whileStopped(&again)
		}
		outer, stopOuter = context.WithCancel(context.Background())
		if h.delivery, err = New(again); err != nil {
			t.Fatal(err)
		}
		go func() { delivered <- h.delivery.Run(outer) }()
	}
	check := func(err error) {
		if err != nil && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	}
	h.stop = sync.OnceFunc(func() {
		stopOuter()
		check(<-delivered)
	})
	t.Cleanup(func() {
		h.stop()
		stopInner()
		check(<-done)
		check(<-done)
		check(node.Close())
	})
	return h
}

// table returns a routing table that resolves names in w.
func table(t testing.TB, w *testNet, routers ...route.Router) *route.Table {
	t.Helper()
	table, err := route.New(route.Options{Hostname: "us.example", Resolver: w, Routers: routers})
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// rules applies change to a copy of the current rules and installs it.
func (h *testNode) rules(change func(*Rules)) {
	r := *h.delivery.rules.Load()
	change(&r)
	h.delivery.SetRules(r)
}

// every returns retry rules with a fixed interval and cutoff.
func every(t testing.TB, interval, cutoff time.Duration) *retry.Rules {
	t.Helper()
	return ruled(t, retry.Options{}, retry.Step{Letter: 'F', Cutoff: cutoff, Interval: interval, Factor: 1})
}

// ruled returns retry rules with a single step.
func ruled(t testing.TB, o retry.Options, step retry.Step) *retry.Rules {
	t.Helper()
	r, err := retry.New([]retry.Rule{{Name: "test", Steps: []retry.Step{step}}}, o)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func address(s string) mail.Address {
	a, err := mail.ParseAddress(s)
	if err != nil {
		panic(err)
	}
	return a
}

// submit queues a test message from sender@sender.example. change, if non-nil, modifies the submission.
func (h *testNode) submit(change func(*intake.Submission), to ...string) mail.MessageID {
	h.t.Helper()
	return h.submitContent("Subject: test\r\n\r\n.dot\r\n", change, to...)
}

// submitContent is like submit, with the given content.
func (h *testNode) submitContent(content string, change func(*intake.Submission), to ...string) mail.MessageID {
	h.t.Helper()
	s := intake.Submission{Envelope: mail.Envelope{From: address("sender@sender.example")}}
	for _, r := range to {
		s.Envelope.Recipients = append(s.Envelope.Recipients, mail.Recipient{Address: address(r)})
	}
	if change != nil {
		change(&s)
	}
	for late := time.After(20 * time.Second); ; {
		u, err := h.Begin(h.t.Context(), nil, nil, func(id mail.MessageID) []byte { return []byte("Received: id " + string(id) + "\r\n") })
		if err == nil {
			if _, err = u.Write([]byte(content)); err != nil {
				h.t.Fatal(err)
			}
			id, err := u.Commit(s)
			if err != nil {
				h.t.Fatal(err)
			}
			return id
		}
		select {
		case <-late:
			h.t.Fatal(err)
		case <-time.After(10 * time.Millisecond): // until the shard has a leader
		}
	}
}

// waitFor waits until f returns true, for up to a day of virtual time.
func (h *testNode) waitFor(desc string, f func() bool) {
	h.t.Helper()
	late := time.After(24 * time.Hour)
	for wait := time.Millisecond; !f(); wait = min(2*wait, 10*time.Second) {
		select {
		case <-late:
			h.t.Fatalf("timed out after a day waiting for: %s", desc)
		case <-time.After(wait):
		}
	}
}

// waitEmpty waits until the queue is empty.
func (h *testNode) waitEmpty() {
	h.t.Helper()
	h.waitFor("the queue is empty", func() bool {
		totals, err := h.Count(h.t.Context())
		return err == nil && totals.Total == 0
	})
}

// history returns a one-line summary of a message's events.
func (h *testNode) history(id mail.MessageID) string {
	h.t.Helper()
	_, records, err := h.Show(h.t.Context(), id)
	if err != nil {
		h.t.Fatal(err)
	}
	var words []string
	for _, r := range records {
		word := strings.ToLower(strings.TrimPrefix(fmt.Sprintf("%T", r.Event), "*event."))
		switch e := r.Event.(type) {
		case *event.Accepted:
			if e.ID != id {
				word = "report"
			}
		case *event.Claimed:
			word += fmt.Sprint(e.Recipients)
		case *event.Delivered:
			word += fmt.Sprint(e.Recipients)
		case *event.Deferred:
			word += fmt.Sprint(e.Recipients, e.Attempt.Reply.Code)
		case *event.Failed:
			word += fmt.Sprint(e.Recipients, e.Attempt.Reply.Code)
		case *event.Expired:
			word += fmt.Sprint(e.Recipients, e.Attempt.Reply.Code)
		case *event.InDoubt:
			word += fmt.Sprint(e.Recipients)
		case *event.Returned:
			word += fmt.Sprint(e.Recipients)
		case *event.Warned:
			word += fmt.Sprint(e.Recipients)
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

// testNet is a fake resolver and network with one host per domain.
type testNet struct {
	mu      sync.Mutex
	remotes map[string]*remote
	order   []string
	// exchangers overrides the MX hosts of domains, in order of preference.
	exchangers map[string][]string
}

// remote is a fake SMTP or LMTP server. Set its fields before sending mail, or use change.
type remote struct {
	mu sync.Mutex
	// refuse rejects connections. silent accepts them but never responds.
	refuse, silent bool
	// maxConns limits concurrent connections; 0 means no limit.
	maxConns int
	// ehlo are the extensions; nil means PIPELINING and 8BITMIME.
	ehlo []string
	// reply may override the response to a command, the greeting ("") or the end of DATA ("."). "close"
	// disconnects and "wait" hangs.
	reply func(line string) string
	// toMail, if set, returns the reply to MAIL for the EHLO name.
	toMail func(helo string) string

	received              []receivedMessage
	connections, together int
	refused               int
	conns                 []net.Conn
}

type receivedMessage struct {
	from    string
	to      []string
	content string
}

// remote returns the server for a domain, creating it if needed.
func (w *testNet) remote(domain string) *remote {
	w.mu.Lock()
	defer w.mu.Unlock()
	r := w.remotes[domain]
	if r == nil {
		r = &remote{}
		w.remotes[domain] = r
		w.order = append(w.order, domain)
	}
	return r
}

// LookupMX returns the domain itself as its MX, unless exchangers overrides it.
func (w *testNet) LookupMX(_ context.Context, domain string) ([]dns.MX, dns.Origin, error) {
	var list []dns.MX
	for i, host := range w.exchangers[domain] {
		list = append(list, dns.MX{Host: host, Preference: uint16(i)})
	}
	if list == nil {
		list = []dns.MX{{Host: domain, Preference: 10}}
	}
	return list, dns.Origin{Name: domain}, nil
}

// LookupSRV always returns ErrNoData.
func (w *testNet) LookupSRV(context.Context, string) ([]dns.SRV, dns.Origin, error) {
	return nil, dns.Origin{}, dns.ErrNoData
}

// LookupHost resolves the domains that have a remote.
func (w *testNet) LookupHost(_ context.Context, name string) ([]netip.Addr, dns.Origin, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.Index(w.order, name)
	if i < 0 {
		return nil, dns.Origin{}, dns.ErrNotFound
	}
	return []netip.Addr{netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)})}, dns.Origin{Name: name}, nil
}

// LookupConfigured implements route.Resolver.
func (w *testNet) LookupConfigured(ctx context.Context, name string) (dns.HostResult, error) {
	addrs, _, err := w.LookupHost(ctx, name)
	return dns.HostResult{Name: name, Addrs: addrs}, err
}

func (w *testNet) dial(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
	w.mu.Lock()
	r := w.remotes[w.order[addr.Addr().As4()[3]-1]]
	w.mu.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.refuse {
		r.refused++
		return nil, errors.New("connection refused")
	}
	client, server := net.Pipe()
	r.connections++
	r.together++
	r.conns = append(r.conns, server)
	switch {
	case r.silent:
		go func() { _, _ = io.Copy(io.Discard, server) }()
	case r.maxConns > 0 && r.together > r.maxConns:
		r.together--
		go func() {
			_, _ = io.WriteString(server, "421 too many connections\r\n")
			_ = server.Close()
		}()
	default:
		go r.serve(server)
	}
	return client, nil
}

func (r *remote) serve(c net.Conn) {
	defer func() {
		_ = c.Close()
		r.mu.Lock()
		r.together--
		r.mu.Unlock()
	}()
	in := bufio.NewReader(c)
	var l receivedMessage
	var lmtp bool // LMTP replies per recipient; reply is called with ". ADDRESS"
	var refused bool
	var helo string
	reply := func(line, yes string) bool {
		refused = false
		if other := r.scriptedReply(line); other != "" {
			yes, refused = other, true
		}
		switch yes {
		case "close":
			return false
		case "wait":
			_, _ = io.Copy(io.Discard, in)
			return false
		}
		_, err := io.WriteString(c, yes+"\r\n")
		return err == nil
	}
	if !reply("", "220 hi") {
		return
	}
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		line = strings.TrimRight(line, "\r\n")
		verb, _, _ := strings.Cut(line, " ")
		switch verb {
		case "EHLO", "LHLO":
			lmtp, helo = verb == "LHLO", line[len(verb)+1:]
			r.mu.Lock()
			words := r.ehlo
			r.mu.Unlock()
			if words == nil {
				words = []string{"PIPELINING", "8BITMIME"}
			}
			if !reply(line, "250-hi\r\n250-"+strings.Join(words, "\r\n250-")+"\r\n250 HELP") {
				return
			}
		case "MAIL":
			l = receivedMessage{from: line}
			yes := "250 2.1.0 ok"
			if r.toMail != nil {
				yes = r.toMail(helo)
			}
			if !reply(line, yes) {
				return
			}
		case "RCPT":
			yes := "250 2.1.5 ok"
			if r.scriptedReply(line) != "" {
				yes = r.scriptedReply(line)
			} else {
				l.to = append(l.to, strings.TrimSuffix(strings.TrimPrefix(line, "RCPT TO:<"), ">"))
			}
			if yes == "close" || yes == "wait" {
				reply("", yes)
				return
			}
			if _, err := io.WriteString(c, yes+"\r\n"); err != nil {
				return
			}
		case "DATA":
			if len(l.to) == 0 {
				reply(line, "554 5.5.1 nobody")
				continue
			}
			if !reply(line, "354 go") {
				return
			}
			if refused {
				continue
			}
			if !r.content(in, &l) {
				return
			}
			words := []string{"."}
			if lmtp {
				words = nil
				for _, to := range l.to {
					words = append(words, ". "+to)
				}
			}
			for _, word := range words {
				if !reply(word, "250 2.0.0 taken") {
					return
				}
			}
		case "QUIT":
			reply(line, "221 bye")
			return
		default:
			reply(line, "250 ok")
		}
	}
}

// content reads the message data and records the message, whatever the reply will be.
func (r *remote) content(in *bufio.Reader, l *receivedMessage) bool {
	var b strings.Builder
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return false
		}
		if line == ".\r\n" {
			break
		}
		b.WriteString(strings.TrimPrefix(line, "."))
	}
	l.content = b.String()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.received = append(r.received, *l)
	return true
}

// got returns the messages received so far.
func (r *remote) got() []receivedMessage {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.received)
}

// scriptedReply returns the test's reply to a line, or "" for the default.
func (r *remote) scriptedReply(line string) string {
	r.mu.Lock()
	reply := r.reply
	r.mu.Unlock()
	if reply == nil {
		return ""
	}
	return reply(line)
}

// change calls f with the server locked.
func (r *remote) change(f func(*remote)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(r)
}

// once answers a command that starts with prefix once with reply.
func once(prefix, reply string) func(string) string { return times(1, prefix, reply) }

func times(n int, prefix, reply string) func(string) string {
	var mu sync.Mutex
	return func(line string) string {
		mu.Lock()
		defer mu.Unlock()
		if n == 0 || prefix == "" || !strings.HasPrefix(line, prefix) {
			return ""
		}
		n--
		return reply
	}
}

// always answers a command that starts with prefix with reply.
func always(prefix, reply string) func(string) string { return times(-1, prefix, reply) }
