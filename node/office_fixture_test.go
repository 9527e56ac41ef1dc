package node

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/node/setup"
	"quorumta/smtp/smtptest"
	"quorumta/test/sim"
)

// officeTraffic is who sends mail in an office, and to which domains most of it goes.
var officeTraffic = smtptest.Traffic{
	Senders: []string{"billing@corp.example", "ann@corp.example", "bob@corp.example"},
	Domains: []string{"big.example", "bank.example", "campus.example"},
	Nodes:   []string{"n1", "n2", "n3"},
}

// The addresses of the office's smarthost and clients.
const (
	officeSmarthost = "198.51.100.1"
	officeDesktop   = "10.0.0.9"
	officePrinter   = "10.0.0.7"
	officeStranger  = "203.0.113.66"
)

// officeKind is how an office delivers its mail, and how much it has.
type officeKind struct {
	name string
	mx   bool
	// interval is the mean time between two messages.
	interval time.Duration
}

// office is a stage with the mail of a normal office, and its daily mistakes.
type office struct {
	*stage
	officeKind
	names []string
	// hop is the smarthost and all MX hosts.
	hop smtptest.FailingHop
	// greylisted holds the time.Time at which the hop first saw each greylisted recipient.
	greylisted sync.Map
	// ordersFailure, unless nil, affects the application "orders" in addition to the hop's own failure.
	ordersFailure atomic.Pointer[smtptest.Failure]
	// closed stops the traffic.
	closed atomic.Bool
}

// newOffice starts the named nodes, the servers and the traffic.
func newOffice(t *testing.T, stalls *sim.StallResolver, kind officeKind, names []string, seed uint64) *office {
	o := &office{stage: newEmptyStage(t), officeKind: kind, names: names}
	o.hop.DefaultReply = o.everydayReply
	plan := setup.Plan{
		Dir: o.dir, Nodes: setup.PlanNodesOnHosts(stageHosts, names, 7900), Domain: "corp.example", Now: time.Now(),
		Trust: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")},
	}
	if !kind.mx {
		plan.Smarthost = officeSmarthost + ":25"
	}
	o.must(setup.Write(plan))
	o.edits = []string{
		", ignore_target_hosts: [private]", "",
		"    - {name: authenticated,", "    - {name: billing, if: sender.local == \"billing\", application: billing}\n" +
			"    - {name: orders, if: sender.local == \"orders\", application: orders}\n    - {name: authenticated,",
		"\ndsn:", "\ndns: {zones: {example: {file: ../example.zone}, arpa: {file: ../empty.zone}}}\ndsn:",
		"\nretry:", "\nalerts: {channels: [{name: hook, webhook: {url: \"http://192.0.2.80/" + stageSecret + "\"}}]}\nretry:",
	}
	zone := emptyZone + "parked 60 A 198.51.100.99\n"
	for i, domain := range append([]string{"corp.example"}, officeTraffic.Domains...) {
		ip := fmt.Sprint("198.51.100.", i+1)
		zone += fmt.Sprintf("%[1]s. 60 MX 10 mx.%[1]s.\nmx.%[1]s. 60 A %[2]s\n", domain, ip)
		o.serveHop(ip)
	}
	o.must(os.WriteFile(filepath.Join(o.dir, "example.zone"), []byte(zone), 0o600))
	o.startAll(stalls, names)
	time.Sleep(22 * time.Second)
	var sending sync.WaitGroup
	t.Cleanup(sending.Wait)
	sending.Go(func() { o.work(rand.New(rand.NewPCG(seed, 1))) })
	return o
}

// serveHop runs the hop at an address until the test ends.
func (o *office) serveHop(ip string) {
	l, err := o.network.Host("outside").Listen(ip + ":25")
	o.must(err)
	context.AfterFunc(o.t.Context(), func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			context.AfterFunc(o.t.Context(), func() { _ = conn.Close() })
			go o.hop.Serve(conn, peerName(conn))
		}
	}()
}

// everydayReply returns the negative replies of a working hop.
func (o *office) everydayReply(step smtptest.SessionStep, m smtptest.Transaction) string {
	if f := o.ordersFailure.Load(); f != nil && f.Affects(m) {
		return f.ReplyTo(step, m)
	}
	user, domain, _ := strings.Cut(m.To, "@")
	switch user = strings.TrimRight(user, "0123456789"); {
	case step == smtptest.StepFinalDot && user == "infected":
		return "554 5.7.1 Virus found: Eicar-Test-Signature"
	case step != smtptest.StepRcpt:
		return ""
	case user == "gone" || user == "printer" || domain == "nowhere.example":
		return "550 5.1.1 User unknown"
	case user == "full":
		return "452 4.2.2 Mailbox full"
	case domain == "typo.example":
		return "450 4.1.2 Recipient address rejected: Domain not found"
	case domain == "parked.example":
		return "451 Temporary local problem - please try later"
	case user == "new":
		if first, _ := o.greylisted.LoadOrStore(m.To, time.Now()); time.Since(first.(time.Time)) < 5*time.Minute {
			return "450 4.2.0 Greylisted, please try again later"
		}
	}
	return ""
}

// work sends mail until the test ends. Every sixth message comes with a mistake.
func (o *office) work(r *rand.Rand) {
	domains := append([]string{"corp.example"}, officeTraffic.Domains...)
	next := r.IntN(100)
	for i := 0; o.t.Context().Err() == nil; i++ {
		if o.closed.Load() {
			time.Sleep(time.Second)
			continue
		}
		node := o.names[r.IntN(len(o.names))]
		from := officeTraffic.Senders[r.IntN(len(officeTraffic.Senders))]
		domain := domains[r.IntN(len(domains))]
		if err := o.submit(node, from, fmt.Sprintf("user%d@%s", r.IntN(200), domain)); err != nil {
			o.t.Errorf("a message was refused: %v", err)
		}
		if i%6 == 0 {
			mistakes := o.mistakes(r, node, from, domain)
			mistakes[next%len(mistakes)]()
			next++
		}
		time.Sleep(time.Duration(2 * r.Float64() * float64(o.interval)))
	}
}

// mistakes returns the things that go wrong on a normal day.
func (o *office) mistakes(r *rand.Rand, node, from, domain string) []func() {
	send := func(count int, client, from, user, domain string) func() {
		return func() {
			for range count {
				err := o.submitFrom(client, node, from, fmt.Sprintf("%s%d@%s", user, r.IntN(1000), domain))
				if (err != nil) != (client == officeStranger) {
					o.t.Errorf("mail from %s: %v", client, err)
				}
			}
		}
	}
	return []func(){
		send(8, officeDesktop, from, "gone", domain), // a stale list
		send(2, officeDesktop, from, "full", domain),
		send(6, officeDesktop, from, "new", domain),
		send(1, officeDesktop, from, "infected", domain),
		send(1, officeDesktop, from, "user", "typo.example"),
		send(1, officePrinter, "printer@corp.example", "gone", domain), // a dead letter
		send(8, officeStranger, from, "victim", domain),
		send(1, officeDesktop, from, "user", "parked.example"),
		func() { o.probe(officeStranger, stageHosts[node]+":7900", "GET / HTTP/1.0\r\n\r\n") },
		func() { o.probe(officeDesktop, stageHosts[node]+":25", "HELO balancer\r\nQUIT\r\n") },
	}
}

// probe sends text to a port, as a scanner or a health check does.
func (o *office) probe(client, address, text string) {
	conn, err := o.network.Host(client).Dial(context.Background(), address)
	if err != nil {
		o.t.Error(err)
		return
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	_, _ = io.WriteString(conn, text)
	_, _ = io.Copy(io.Discard, conn)
}

// peerName returns the name of the simulated host at the other end of a connection.
func peerName(conn net.Conn) string {
	name, _, _ := strings.Cut(conn.RemoteAddr().String(), ":")
	return name
}
