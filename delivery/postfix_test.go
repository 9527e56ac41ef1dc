package delivery

import (
	"crypto/tls"
	"flag"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"net/textproto"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	wire "github.com/miekg/dns"

	"quorumta/delivery/route"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue"
	"quorumta/queue/intake"
	"quorumta/queue/query"
	"quorumta/smtp/smtptest"
)

var (
	destinations     = flag.Int("destinations", 100, "number of generated destinations to compare with Postfix")
	firstDestination = flag.Int("first-destination", 1, "seed of the first generated destination")
)

// result is the state of a recipient after a round.
type result string

const (
	queued      result = "queued"
	bounced     result = "bounced"
	sentInTLS   result = "delivered with TLS"
	sentInClear result = "delivered in plaintext"
)

// mta is a mail server that delivers to the generated destinations.
type mta interface {
	// attempt calls begin while nothing is being delivered, and then tries every queued recipient. Round 0 submits
	// the messages. It returns the recipients that have left the queue.
	attempt(round int, begin func()) (completed map[string]bool)
}

// outcomes is what an mta has done with the destinations.
type outcomes struct {
	*serverFarm
	results [rounds]map[string]result
}

// deliverAll runs the rounds with m, against the servers of n.
func deliverAll(t *testing.T, n *serverFarm, m mta, all []*destination) *outcomes {
	o := &outcomes{serverFarm: n}
	for round := range rounds {
		completed := m.attempt(round, func() {
			if err := n.beginRound(round, all); err != nil {
				t.Fatal(err)
			}
		})
		o.results[round] = map[string]result{}
		for _, d := range all {
			seen := n.sightings(d)
			for _, to := range d.recipients {
				i := slices.IndexFunc(seen, func(s sighting) bool { return slices.Contains(s.recipients, to) })
				r := queued
				switch {
				case i >= 0 && seen[i].tls:
					r = sentInTLS
				case i >= 0:
					r = sentInClear
				case completed[to]:
					r = bounced
				}
				o.results[round][to] = r
			}
		}
	}
	return o
}

// shortfall returns how we did worse than Postfix for a recipient, and by which round, or "".
func shortfall(ours, theirs *outcomes, to string) (string, int) {
	for round := range rounds {
		we, they := ours.results[round][to], theirs.results[round][to]
		switch {
		case we == bounced && they != bounced, we == queued && (they == sentInTLS || they == sentInClear):
			return fmt.Sprintf("%s here, but %s by Postfix", we, they), round
		case we == sentInClear && theirs.results[rounds-1][to] == sentInTLS:
			return "delivered in plaintext, but Postfix uses TLS", round
		}
	}
	return "", 0
}

// comparison is the evidence about one shortfall, up to the round in which it appeared.
type comparison struct {
	*destination
	we           result
	ours, theirs []sighting
}

// sawAny reports whether any sighting satisfies is.
func sawAny(list []sighting, is func(sighting) bool) bool { return slices.ContainsFunc(list, is) }

// deliberate holds, for each row of the manual's table that a generated destination can show, the condition under
// which it explains a shortfall.
var deliberate = map[string]func(c comparison) bool{
	"No reply to the final dot": func(c comparison) bool {
		doubts := len(slices.DeleteFunc(slices.Clone(c.ours), func(s sighting) bool { return s.step != atDot || s.reply != hangUp }))
		return c.we == queued && doubts > 0 || c.we == sentInClear && doubts > 1
	},
	"A reply that asks us to wait or slow down": func(c comparison) bool {
		return c.we == queued && sawAny(c.ours, func(s sighting) bool { return s.reply == replyLater || s.reply == replyThrottle })
	},
	"A 4xx reply to EHLO": func(c comparison) bool {
		return sawAny(c.theirs, func(s sighting) bool { return s.step == "EHLO" && s.reply[0] == '4' && s.reply[:3] != "421" })
	},
	"A connection that is lost during a TLS session": func(c comparison) bool {
		return sawAny(c.theirs, func(lost sighting) bool {
			return lost.round > 0 && lost.tls && (lost.reply == hangUp || strings.HasPrefix(lost.reply, "421")) &&
				sawAny(c.theirs, func(s sighting) bool { return s.round == lost.round && s.server == lost.server && !s.tls })
		})
	},
	"No reply to STARTTLS": func(c comparison) bool {
		return c.we == sentInClear && sawAny(c.ours, func(s sighting) bool { return s.round > 0 && s.step == "STARTTLS" && s.reply == hangUp })
	},
	"Many addresses": func(c comparison) bool {
		last := c.ours[len(c.ours)-1]
		beyond := !sawAny(c.theirs, func(s sighting) bool { return s.round == last.round && s.server == last.server })
		deferring := map[netip.Addr]bool{}
		for _, s := range c.theirs {
			if s.round == last.round {
				deferring[s.server] = true
			}
		}
		return beyond && (c.we == sentInClear && len(deferring) >= 2 || c.we != queued && len(c.servers) > 5)
	},
}

// refusedAccess is the row of the manual's table in which we keep mail that Postfix bounces.
const refusedAccess = "A configured next hop that refuses our address, account or certificate"

// onlyRefusesAccess reports whether the hosts have refused to relay, and given no other 5xx reply.
func onlyRefusesAccess(seen []sighting) bool {
	return sawAny(seen, func(s sighting) bool { return s.reply == relayDenied }) &&
		!sawAny(seen, func(s sighting) bool { return s.reply != relayDenied && strings.HasPrefix(s.reply, "5") })
}

// Compared with Postfix, we never bounce what it delivers or defers, never use plaintext where it uses TLS, and
// never leave mail queued that it delivers, except as the manual says.
func TestDeliveryIsNoWorseThanPostfix(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	var all []*destination
	for i := range *destinations {
		all = append(all, generateDestination(*firstDestination+i))
	}
	serveZones(t, all)
	cert, err := tls.LoadX509KeyPair(smtptest.WriteKeyPair(t, "mx.example"))
	if err != nil {
		t.Fatal(err)
	}
	listen := func(port uint16) *serverFarm {
		n := &serverFarm{
			port: port, tls: &tls.Config{Certificates: []tls.Certificate{cert}}, listeners: map[netip.Addr]net.Listener{}, seen: map[*destination][]sighting{},
		}
		t.Cleanup(n.close)
		return n
	}
	theirs := deliverAll(t, listen(2525), startPostfix(t, 2525, all), all)
	ours := deliverAll(t, listen(25), startRelay(t, all), all)
	counts := map[string]int{}
	for _, d := range all {
		for _, to := range d.recipients {
			counts["Postfix: "+string(theirs.results[rounds-1][to])]++
			counts["we: "+string(ours.results[rounds-1][to])]++
			if theirs.results[rounds-1][to] == bounced && onlyRefusesAccess(ours.sightings(d)) {
				counts["deliberate: "+refusedAccess]++
				if ours.results[rounds-1][to] == bounced {
					t.Errorf("%s has bounced, although the hop only refused to relay\n%v", to, d)
				}
			}
			what, round := shortfall(ours, theirs, to)
			if what == "" {
				continue
			}
			later := func(s sighting) bool { return s.round > round }
			c := comparison{d, ours.results[round][to], slices.DeleteFunc(ours.sightings(d), later), slices.DeleteFunc(theirs.sightings(d), later)}
			explained := false
			for name, applies := range deliberate {
				if len(c.ours) > 0 && applies(c) {
					explained = true
					counts["deliberate: "+name]++
				}
			}
			if !explained {
				t.Errorf("%s after round %d: %s\n%v\nwe saw: %v\nPostfix saw: %v", to, round, what, d, c.ours, c.theirs)
			}
		}
	}
	t.Logf("recipients: %v", counts)
	if *destinations >= 100 && counts["deliberate: "+refusedAccess] == 0 {
		t.Error("no configured hop has refused to relay")
	}
	if *destinations >= 100 && counts["Postfix: "+string(sentInTLS)] == 0 {
		t.Error("Postfix has delivered nothing with TLS, so the comparison is void")
	}
}

func TestManualListsDifferencesFromPostfix(t *testing.T) {
	manual, err := os.ReadFile("../docs/internals/postfix-differences.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range append(slices.Collect(maps.Keys(deliberate)), refusedAccess) {
		if !strings.Contains(string(manual), "\n| "+name+" |") {
			t.Errorf("docs/internals/postfix-differences.md has no table row for %q", name)
		}
	}
}

// ownNetwork makes the generated addresses local, and 127.0.0.1 the name server.
const ownNetwork = `set -e
ip link set lo up
ip route add local 10.0.0.0/8 dev lo
ip -6 route add local 2001:db8::/64 dev lo
echo 1 >/proc/sys/net/ipv6/ip_nonlocal_bind
echo 'nameserver 127.0.0.1' >"$0"
chmod 644 "$0"
mount --bind "$0" /etc/resolv.conf
exec "$@"`

// inOwnNetwork reports whether the test runs in its own network namespace. If not, it runs the test in one.
func inOwnNetwork(t *testing.T) bool {
	const variable = "QUORUMTA_TEST_ISOLATED"
	if os.Getenv(variable) != "" {
		return true
	}
	testenv.RequireProgram(t, "postfix", "postfix")
	testenv.RequireProgram(t, "iproute2", "ip")
	testenv.RequireRoot(t, "creates network and mount namespaces")
	cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "--net", "/bin/sh", "-c", ownNetwork, filepath.Join(t.TempDir(), "resolv.conf"), os.Args[0],
		"-test.run=^"+t.Name()+"$", "-test.v", fmt.Sprint("-destinations=", *destinations), fmt.Sprint("-first-destination=", *firstDestination))
	cmd.Env = append(os.Environ(), variable+"=1")
	out, err := cmd.CombinedOutput()
	for line := range strings.Lines(string(out)) {
		if !strings.HasPrefix(line, "=== ") && !strings.HasPrefix(line, "--- ") {
			t.Log(strings.TrimRight(line, "\n"))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return false
}

// serveZones answers queries about the destinations on 127.0.0.1:53 until the test ends.
func serveZones(t *testing.T, all []*destination) {
	records := map[string][]wire.RR{}
	add := func(name string, kind uint16, data func(wire.RR_Header) wire.RR) {
		records[name+"."] = append(records[name+"."], data(wire.RR_Header{Name: name + ".", Rrtype: kind, Class: wire.ClassINET, Ttl: 3600}))
	}
	for _, d := range all {
		for i, s := range d.servers {
			if records[s.host+"."] == nil {
				add(d.domain, wire.TypeMX, func(h wire.RR_Header) wire.RR { return &wire.MX{Hdr: h, Preference: uint16(i), Mx: s.host + "."} })
			}
			if s.addr.Is4() {
				add(s.host, wire.TypeA, func(h wire.RR_Header) wire.RR { return &wire.A{Hdr: h, A: s.addr.AsSlice()} })
			} else {
				add(s.host, wire.TypeAAAA, func(h wire.RR_Header) wire.RR { return &wire.AAAA{Hdr: h, AAAA: s.addr.AsSlice()} })
			}
		}
	}
	conn, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", "127.0.0.1:53")
	if err != nil {
		t.Fatal(err)
	}
	server := &wire.Server{PacketConn: conn, Handler: wire.HandlerFunc(func(w wire.ResponseWriter, q *wire.Msg) {
		m := new(wire.Msg).SetReply(q)
		m.RecursionAvailable = true
		found, ok := records[strings.ToLower(q.Question[0].Name)]
		if !ok {
			m.Rcode = wire.RcodeNameError
		}
		m.Answer = slices.DeleteFunc(slices.Clone(found), func(r wire.RR) bool { return r.Header().Rrtype != q.Question[0].Qtype })
		_ = w.WriteMsg(m) // the client retries
	})}
	done := make(chan error)
	go func() { done <- server.ActivateAndServe() }()
	t.Cleanup(func() {
		_ = conn.Close()
		<-done
	})
}

// postfixMTA is Postfix with its default delivery settings, except that it tries IPv6 first as we do.
type postfixMTA struct {
	*testing.T
	*smtptest.ExternalServer
	dir string
	all []*destination
}

// startPostfix starts a Postfix that delivers to port.
func startPostfix(t *testing.T, port int, all []*destination) *postfixMTA {
	s := smtptest.StartPostfix(t, "", "disable_dns_lookups = no", "inet_protocols = all", "smtp_address_preference = ipv6",
		fmt.Sprint("smtp_tcp_port = ", port), "queue_run_delay = 1h", "in_flow_delay = 0", "default_process_limit = 8")
	return &postfixMTA{T: t, ExternalServer: s, dir: filepath.Dir(filepath.Dir(s.Config)), all: all}
}

var (
	postfixStatus = regexp.MustCompile(`to=<([^>]+)>.* status=(\w+)`)
	// arrivalRecord is the record of a queue file that holds the arrival time, in seconds and microseconds.
	arrivalRecord = regexp.MustCompile(`T[\x0c-\x11](\d{10}) \d`)
)

// attempt implements mta.
func (p *postfixMTA) attempt(round int, begin func()) map[string]bool {
	begin()
	if round == 0 {
		p.submit()
	} else {
		p.ageQueue()
		if out, err := exec.CommandContext(p.Context(), "postqueue", "-c", filepath.Dir(p.Config), "-f").CombinedOutput(); err != nil {
			p.Fatalf("postqueue: %v: %s", err, out)
		}
	}
	completed := map[string]bool{}
	testenv.PollEvery(p.T, 50*time.Millisecond, 3*time.Minute, "Postfix to try every recipient", func() bool {
		log, _ := os.ReadFile(filepath.Join(p.dir, "log"))
		tries := map[string]int{}
		for _, m := range postfixStatus.FindAllStringSubmatch(string(log), -1) {
			tries[m[1]]++
			completed[m[1]] = m[2] != "deferred"
		}
		return !slices.ContainsFunc(p.all, func(d *destination) bool {
			return slices.ContainsFunc(d.recipients, func(to string) bool { return !completed[to] && tries[to] <= round })
		}) && len(p.queueFiles("active")) == 0
	})
	return completed
}

// submit sends one message for each destination.
func (p *postfixMTA) submit() {
	c, err := textproto.Dial("tcp", p.Address)
	if err != nil {
		p.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	lines := []string{"EHLO client.example"}
	for _, d := range p.all {
		lines = append(lines, "MAIL FROM:<sender@sender.example>")
		for _, to := range d.recipients {
			lines = append(lines, "RCPT TO:<"+to+"> NOTIFY=NEVER")
		}
		lines = append(lines, "DATA", "Subject: test\r\n\r\ntest\r\n.")
	}
	for _, line := range append(lines, "QUIT") {
		if code, text, err := c.ReadResponse(0); err != nil || code >= 400 {
			p.Fatalf("Postfix replied %d %s: %v", code, text, err)
		}
		if err := c.PrintfLine("%s", line); err != nil {
			p.Fatal(err)
		}
	}
}

// queueFiles returns the files in one of Postfix's queues.
func (p *postfixMTA) queueFiles(name string) (files []string) {
	_ = filepath.WalkDir(filepath.Join(p.dir, "queue", name), func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			files = append(files, path)
		}
		return nil // files come and go
	})
	return files
}

// ageQueue makes the deferred messages ten minutes older, which lets Postfix fall back to plaintext.
func (p *postfixMTA) ageQueue() {
	for _, path := range p.queueFiles("deferred") {
		content, err := os.ReadFile(path)
		at := arrivalRecord.FindSubmatchIndex(content)
		if err != nil || at == nil {
			p.Fatalf("no arrival time in %s: %v", path, err)
		}
		seconds, _ := strconv.Atoi(string(content[at[2]:at[3]]))
		copy(content[at[2]:], strconv.Itoa(seconds-600))
		if err := os.WriteFile(path, content, 0o700); err != nil {
			p.Fatal(err)
		}
	}
}

// relayMTA is a node that uses the real network. It has no backoff, so that its early retries repeat the first
// attempt of a round, whenever they happen.
type relayMTA struct {
	*testNode
	all []*destination
	ids []mail.MessageID
}

// routersFor returns a router for each configured destination, and one that uses MX records for the others.
func routersFor(t *testing.T, all []*destination) (routers []route.Router) {
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range all {
		if !d.configured {
			continue
		}
		condition, err := env.Condition(fmt.Sprintf("rcpt.domain == %q", d.domain))
		if err != nil {
			t.Fatal(err)
		}
		var hosts [][]string
		for _, s := range d.servers {
			hosts = append(hosts, []string{s.host})
		}
		routers = append(routers, route.Router{Name: d.domain, If: condition, Hosts: slices.CompactFunc(hosts, slices.Equal)})
	}
	return append(routers, route.Router{Name: "internet", MX: true})
}

// startRelay starts a node that delivers to port 25.
func startRelay(t *testing.T, all []*destination) *relayMTA {
	resolver := generatedZones{testNet: &testNet{}, all: all}
	router, err := route.New(route.Options{Hostname: "us.example", Resolver: resolver, Routers: routersFor(t, all)})
	if err != nil {
		t.Fatal(err)
	}
	return &relayMTA{all: all, testNode: openLogged(t, slog.New(slog.DiscardHandler), func(o *Options) {
		o.Rules.Router, o.Sites.Dial, o.Limits.IdleTimeout = router, nil, time.Millisecond
		o.Sites.DialStagger, o.Sites.InitialBackoff, o.Sites.MaxBackoff = time.Minute, time.Nanosecond, time.Nanosecond
	})}
}

// attempt implements mta.
func (r *relayMTA) attempt(round int, begin func()) map[string]bool {
	var before map[string]uint32
	if round == 0 {
		begin()
		for _, d := range r.all {
			r.ids = append(r.ids, r.submit(func(s *intake.Submission) {
				for i := range s.Envelope.Recipients {
					s.Envelope.Recipients[i].Notify = mail.NotifyNever
				}
			}, d.recipients...))
		}
	} else {
		r.whileStopped = func(o *Options) {
			begin()
			o.Sites.PlaintextAfter = time.Nanosecond // the messages are no longer new
			before = r.deferrals()
			if _, err := r.ApplyActionToAll(r.t.Context(), queue.ActionRetry, query.Selection{}, "test", ""); err != nil {
				r.t.Fatal(err)
			}
		}
		r.restart()
	}
	completed := map[string]bool{}
	testenv.PollEvery(r.t, 50*time.Millisecond, 3*time.Minute, "the relay to try every recipient", func() bool {
		done, now := true, r.deferrals()
		for _, d := range r.all {
			for _, to := range d.recipients {
				n, open := now[to]
				completed[to], done = !open, done && (!open || n > before[to])
			}
		}
		return done
	})
	return completed
}

// deferrals returns how often each queued recipient has been deferred.
func (r *relayMTA) deferrals() map[string]uint32 {
	counts := map[string]uint32{}
	for _, id := range r.ids {
		m, _, err := r.Show(r.t.Context(), id)
		if err != nil {
			r.t.Fatal(err)
		}
		for i := 0; m != nil && i < len(m.Recipients); i++ {
			if to := &m.Recipients[i]; to.Phase.IsQueued() {
				counts[to.Address.String()] = to.Tries
			}
		}
	}
	return counts
}
