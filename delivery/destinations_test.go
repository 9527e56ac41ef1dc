package delivery

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"quorumta/dns"
)

// The steps of a session at which an address can fail, besides the SMTP verbs.
const (
	atConnect   = "connect"
	atGreeting  = "greeting"
	atHello     = "EHLO and HELO"
	atHandshake = "handshake"
	atDot       = "dot"
	// hangUp, as a reply, closes the connection.
	hangUp = "close"
)

// Replies that the provider profiles recognize as applying to all hosts of a destination.
const (
	replyLater    = "451 4.7.1 Try again later"
	replyThrottle = "421 4.7.0 You are sending too fast"
)

// rounds is the number of delivery attempts that are compared. The messages are new in the first one.
const rounds = 3

// fault is how an address misbehaves at one step of every session.
type fault struct {
	step, reply string
	// lasts is the number of rounds after which the fault clears up.
	lasts int
	// only restricts the fault to sessions with "TLS" or in "plaintext", or to the recipient "ann".
	only string
}

// mailServer is one address of a generated destination.
type mailServer struct {
	host     string
	addr     netip.Addr
	startTLS bool
	faults   []fault
}

// destination is a generated domain. Its servers are in order of MX preference, IPv6 before IPv4.
type destination struct {
	domain     string
	servers    []mailServer
	recipients []string
	// configured is set if our router names the hosts, so that the circuit breaker applies.
	configured bool
}

// String describes the destination in a test failure.
func (d *destination) String() string {
	text := fmt.Sprint(d.recipients)
	for _, s := range d.servers {
		text += fmt.Sprintf("\n  %s %s, STARTTLS %t, faults %+v", s.host, s.addr, s.startTLS, s.faults)
	}
	return text
}

// generateDestination returns the destination for a seed, which must be below 65536.
func generateDestination(seed int) *destination {
	r := rand.New(rand.NewPCG(uint64(seed), 0))
	d := &destination{domain: fmt.Sprintf("d%d.example", seed)}
	d.recipients = []string{"ann@" + d.domain, "bob@" + d.domain}[:1+r.IntN(2)]
	for mx := range 1 + r.IntN(3) {
		both := []netip.Addr{
			netip.MustParseAddr(fmt.Sprintf("2001:db8::%x:%d", seed, mx+1)),
			netip.AddrFrom4([4]byte{10, byte(seed >> 8), byte(seed), byte(mx + 1)}),
		}
		for _, addr := range [][]netip.Addr{both, both, both[:1], both[1:]}[r.IntN(4)] {
			s := mailServer{host: fmt.Sprintf("mx%d.%s", mx, d.domain), addr: addr, startTLS: r.IntN(6) > 0}
			if s.startTLS && r.IntN(6) == 0 {
				s.faults = append(s.faults, fault{step: "MAIL", reply: "530 5.7.0 Must issue a STARTTLS command first", lasts: rounds, only: "plaintext"})
			}
			for range []int{0, 1, 1, 1, 1, 2}[r.IntN(6)] {
				s.faults = append(s.faults, generateFault(r))
			}
			d.servers = append(d.servers, s)
		}
	}
	d.configured = seed%4 == 0
	if d.configured && r.IntN(2) == 0 {
		refusal := fault{step: []string{"MAIL", "RCPT", "DATA", atDot}[r.IntN(4)], reply: relayDenied, lasts: 1 + r.IntN(rounds)}
		for i := range d.servers {
			d.servers[i].faults = append(d.servers[i].faults, refusal)
		}
	}
	return d
}

// generateFault returns a random fault.
func generateFault(r *rand.Rand) fault {
	one := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	f := fault{lasts: 1 + r.IntN(rounds)}
	f.step = one(atConnect, atGreeting, atHello, "EHLO", "STARTTLS", "STARTTLS", atHandshake, atHandshake,
		"MAIL", "MAIL", "RCPT", "RCPT", "RCPT", "DATA", atDot, atDot)
	temporary := one("451 4.3.0 Local problem", "450 4.7.1 Greylisted", "450 4.7.25 No reverse DNS record", "452 4.3.1 Out of disk space",
		"421 4.3.2 Shutting down", "421 Closing", one(replyLater, replyThrottle))
	f.reply = one(temporary, temporary, temporary, hangUp, one("550 5.7.1 Not accepted", "554 No", "550 5.1.1 User unknown"))
	switch f.step {
	case atConnect:
		f.reply = "refused"
	case "STARTTLS":
		f.reply = one("454 4.7.0 TLS not available", "454 4.7.0 TLS not available", f.reply)
	case atHandshake:
		f.reply = one(hangUp, "alert", "garbage")
	case "RCPT":
		f.only = one("", "ann")
	case "MAIL", "DATA":
		f.only = one("", "", "", "TLS")
	}
	return f
}

// sighting is a fault that a client has run into, or a delivery if the fault is zero.
type sighting struct {
	fault
	round  int
	server netip.Addr
	// recipients and tls describe a delivery.
	recipients []string
	tls        bool
}

// String describes the sighting in a test failure.
func (s sighting) String() string {
	return fmt.Sprintf("\n  round %d, %s, TLS %t: %s %s %v", s.round, s.server, s.tls, s.step, s.reply, s.recipients)
}

// generatedZones resolves the generated destinations in memory. On a busy machine, the real resolver may stop
// waiting for the slower address family.
type generatedZones struct {
	*testNet
	all []*destination
}

// LookupMX implements route.Resolver.
func (z generatedZones) LookupMX(_ context.Context, domain string) (list []dns.MX, _ dns.Origin, _ error) {
	for _, d := range z.all {
		for i, s := range d.servers {
			if d.domain == domain && (i == 0 || s.host != d.servers[i-1].host) {
				list = append(list, dns.MX{Host: s.host, Preference: uint16(i)})
			}
		}
	}
	return list, dns.Origin{Name: domain}, nil
}

// LookupHost implements route.Resolver.
func (z generatedZones) LookupHost(_ context.Context, name string) (list []netip.Addr, _ dns.Origin, _ error) {
	for _, d := range z.all {
		for _, s := range d.servers {
			if s.host == name {
				list = append(list, s.addr)
			}
		}
	}
	return list, dns.Origin{Name: name}, nil
}

// LookupConfigured implements route.Resolver.
func (z generatedZones) LookupConfigured(ctx context.Context, name string) (dns.HostResult, error) {
	addrs, _, err := z.LookupHost(ctx, name)
	return dns.HostResult{Name: name, Addrs: addrs}, err
}

// serverFarm runs the servers of all destinations on one port, for one client.
type serverFarm struct {
	port     uint16
	tls      *tls.Config
	sessions sync.WaitGroup

	mu        sync.Mutex
	round     int
	listeners map[netip.Addr]net.Listener
	seen      map[*destination][]sighting
}

// beginRound clears the faults that are over, and starts the servers that accept connections from now on.
func (n *serverFarm) beginRound(round int, all []*destination) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.round = round
	for _, d := range all {
		for _, s := range d.servers {
			refuses := slices.ContainsFunc(s.faults, func(f fault) bool { return f.step == atConnect && round < f.lasts })
			if refuses || n.listeners[s.addr] != nil {
				continue
			}
			l, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.AddrPortFrom(s.addr, n.port)))
			if err != nil {
				return err
			}
			n.listeners[s.addr] = l
			n.sessions.Go(func() {
				for c, err := l.Accept(); err == nil; c, err = l.Accept() {
					n.sessions.Go(func() { (&serverSession{net: n, destination: d, server: s, conn: c}).run() })
				}
			})
		}
	}
	return nil
}

// close stops the servers. Their clients must have disconnected.
func (n *serverFarm) close() {
	for _, l := range n.listeners {
		_ = l.Close()
	}
	n.sessions.Wait()
}

// sightings returns what the client has seen at d so far.
func (n *serverFarm) sightings(d *destination) []sighting {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.seen[d])
}

// serverSession is the server's side of one connection.
type serverSession struct {
	net         *serverFarm
	destination *destination
	server      mailServer
	conn        net.Conn
	in          *bufio.Reader
	tls, sender bool
	recipients  []string
}

// faultAt returns the reply of the fault that applies to a step, or "". It records the fault or, at the final
// dot, the delivery.
func (s *serverSession) faultAt(line string, steps ...string) string {
	n := s.net
	n.mu.Lock()
	defer n.mu.Unlock()
	applies := map[string]bool{"": true, "TLS": s.tls, "plaintext": !s.tls, "ann": strings.Contains(line, "<ann@")}
	seen := sighting{round: n.round, server: s.server.addr, tls: s.tls}
	if i := slices.IndexFunc(s.server.faults, func(f fault) bool { return slices.Contains(steps, f.step) && n.round < f.lasts && applies[f.only] }); i >= 0 {
		seen.fault = s.server.faults[i]
	} else if steps[0] == atDot {
		seen.recipients = s.recipients
	} else {
		return ""
	}
	n.seen[s.destination] = append(n.seen[s.destination], seen)
	return seen.reply
}

// reply sends the reply of a fault, or else normal. It reports whether it was normal.
func (s *serverSession) reply(normal, line string, steps ...string) bool {
	text := s.faultAt(line, steps...)
	switch {
	case text == "":
		s.write(normal)
		return true
	case text != hangUp:
		s.write(text)
	}
	if text == hangUp || strings.HasPrefix(text, "421") || steps[0] == atGreeting {
		s.hangUp()
	}
	return false
}

// write sends a line. An error shows at the next read.
func (s *serverSession) write(line string) { _, _ = io.WriteString(s.conn, line+"\r\n") }

// hangUp ends the session without a TCP reset, which could overtake the last reply.
func (s *serverSession) hangUp() {
	_ = s.conn.(interface{ CloseWrite() error }).CloseWrite()
	_, _ = io.Copy(io.Discard, s.in)
}

// run serves the connection until it ends.
func (s *serverSession) run() {
	defer func() { _ = s.conn.Close() }()
	s.in = bufio.NewReader(s.conn)
	s.reply("220 "+s.server.host+" ESMTP", "", atGreeting)
	for {
		line, err := s.in.ReadString('\n')
		if err != nil {
			return
		}
		switch verb, _, _ := strings.Cut(strings.TrimSpace(line), " "); {
		case verb == "EHLO" && s.server.startTLS && !s.tls:
			s.reply("250-"+s.server.host+"\r\n250-PIPELINING\r\n250 STARTTLS", line, verb, atHello)
		case verb == "EHLO":
			s.reply("250-"+s.server.host+"\r\n250 PIPELINING", line, verb, atHello)
		case verb == "HELO":
			s.reply("250 "+s.server.host, line, atHello)
		case verb == "STARTTLS":
			if s.reply("220 2.0.0 Ready", line, verb) && !s.handshake() {
				return
			}
		case verb == "MAIL":
			s.sender, s.recipients = s.reply("250 2.1.0 Ok", line, verb), nil
		case verb == "RCPT" && s.sender:
			if s.reply("250 2.1.5 Ok", line, verb) {
				s.recipients = append(s.recipients, line[strings.Index(line, "<")+1:strings.Index(line, ">")])
			}
		case verb == "DATA" && len(s.recipients) > 0:
			s.receive()
		case verb == "RSET":
			s.sender, s.recipients = false, nil
			s.write("250 2.0.0 Ok")
		case verb == "QUIT":
			s.write("221 2.0.0 Bye")
			return
		default:
			s.write("503 5.5.1 Bad sequence of commands")
		}
	}
}

// handshake starts TLS and reports whether the session continues.
func (s *serverSession) handshake() bool {
	cfg := s.net.tls
	switch s.faultAt("", atHandshake) {
	case "alert":
		cfg = &tls.Config{} // has no certificate
	case "garbage":
		_, _ = s.in.Peek(1)
		s.write("500 5.5.2 Unrecognized command")
		fallthrough
	case hangUp:
		s.hangUp()
		return false
	}
	c := tls.Server(s.conn, cfg)
	s.conn, s.in, s.tls = c, bufio.NewReader(c), true
	return c.Handshake() == nil
}

// receive handles DATA.
func (s *serverSession) receive() {
	if !s.reply("354 Go ahead", "", "DATA") {
		return
	}
	for line, err := "", error(nil); line != ".\r\n"; {
		if line, err = s.in.ReadString('\n'); err != nil {
			return
		}
	}
	s.reply("250 2.0.0 Queued", "", atDot)
	s.sender, s.recipients = false, nil
}
