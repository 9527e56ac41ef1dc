package e2e

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"quorumta/bench/harness"
)

// gate is a TCP proxy for a server. While it is shut, it counts and closes incoming connections.
type gate struct {
	address string
	open    atomic.Bool
	knocks  atomic.Int64
}

// shutGate runs a gate for server at address until the test ends. The gate starts shut.
func shutGate(t *testing.T, address, server string) *gate {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	g := &gate{address: listener.Addr().String()}
	var busy sync.WaitGroup
	busy.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			if g.open.Load() {
				busy.Go(func() { proxyConnection(client, server) })
				continue
			}
			g.knocks.Add(1)
			_ = client.Close()
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		busy.Wait()
	})
	return g
}

// proxyConnection copies data between a client and the server at address until either closes.
func proxyConnection(client net.Conn, address string) {
	server, err := net.Dial("tcp", address)
	if err != nil {
		_ = client.Close()
		return
	}
	var both sync.WaitGroup
	for _, direction := range [][2]net.Conn{{client, server}, {server, client}} {
		both.Go(func() {
			_, _ = io.Copy(direction[0], direction[1])
			_, _ = client.Close(), server.Close()
		})
	}
	both.Wait()
}

// routersAndRetry matches the routers and retry sections of a configuration.
var routersAndRetry = regexp.MustCompile(`(?m)^routers:.*\n( .*\n)+retry:\n( .*\n)+`)

const waiting = `routers:
  - {name: fallback, if: 'rcpt.domain == "fallback.example"', hosts: ["127.0.0.1:9"], fallback: ["%[1]s"]}
  - {name: down, if: 'rcpt.domain == "down.example"', hosts: ["%[2]s"]}
  - {name: postfix, hosts: ["%[1]s"]}
retry:
  - {name: often, if: rcpt.local == "later", steps: [F 2h 3s], warn_after: [1s]}
  - {name: seldom, steps: [F 2h 1h]}
`

// Mail is deferred for three reasons: a host is down, which only a few connections probe; Postfix defers a
// recipient, whose sender gets one delay warning; and an operator suspends or holds it. Other mail fails over
// from a dead host. Once the causes are gone, Postfix receives everything once, although the retry rule says
// an hour.
func TestDeferredMailArrivesOnce(t *testing.T) {
	t.Parallel()
	p := startPostfix(t, "them.example", "them.example, fallback.example, down.example, held.example", "", "none",
		"smtpd_recipient_restrictions = check_recipient_access inline:{{later@them.example = 450 4.2.0 not now}}")
	down := shutGate(t, "127.0.0.2:0", p.address) // no other server has this address
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Edit: func(_ string, config []byte) []byte {
		return routersAndRetry.ReplaceAllLiteral(config, fmt.Appendf(nil, waiting, p.address, down.address))
	}})
	config := c.Nodes[1].Config
	waitFor(t, "the suspension to be accepted", func(context.Context) bool { // all members must have reported their format version
		_, _, status := command(t, "site", "suspend", "held.example", "--domain", "--config", config)
		return status == 0
	})
	var sessions []*dialogue
	for _, n := range c.Nodes {
		sessions = append(sessions, dialSMTP(t, n.SMTP))
	}
	give := func(to, subject string) (id string) {
		sessions = append(sessions[1:], sessions[0])
		return sessions[0].sendMessage("me@them.example", to, "", "Subject: "+subject+"\r\n\r\nx")
	}
	const crowd = 120
	var ids []string
	for i := range crowd {
		ids = append(ids, give("a@down.example", "down "+strconv.Itoa(i)))
	}
	held := give("a@held.example", "held")
	give("a@held.example", "suspended")
	give("later@them.example", "refused")
	give("a@fallback.example", "fallback")

	const warning = "Your message is delayed"
	waitFor(t, "the warning", func(context.Context) bool { return p.subjects(t)[warning] > 0 })
	if got := p.subjects(t); !maps.Equal(got, map[string]int{"fallback": 1, warning: 1}) {
		t.Errorf("while mail is deferred, Postfix has %v; want the fallback message and one warning", got)
	}
	for _, text := range p.received(t) {
		if strings.Contains(text, warning) && !delayed.MatchString(text) {
			t.Errorf("delay warning is\n%s\nwant a delayed DSN for later@them.example", text)
		}
	}
	if n := down.knocks.Load(); n == 0 || n > crowd/4 {
		t.Errorf("%d connections for %d messages to a host that is down, want at least one and at most a quarter", n, crowd)
	}
	waitFor(t, "all nodes to report the same host failure", func(context.Context) bool {
		reported := map[string]bool{}
		for _, id := range ids[:6] { // messages from all nodes
			for _, last := range regexp.MustCompile(`most recently on node \w+`).FindAllString(must(t, "queue", "show", id, "--config", config), -1) {
				reported[last] = true
			}
		}
		return len(reported) == 1
	})

	gone := held[:len(held)-1] + "0"
	if gone == held {
		gone = held[:len(held)-1] + "1"
	}
	mustFail(t, 1, gone+": no such message", "queue", "hold", gone, held, "--config", config) // the other message is still held
	must(t, "site", "resume", "held.example", "--domain", "--config", config)
	down.open.Store(true)
	waitFor(t, "a refusal after the warning", func(context.Context) bool { return p.logged(t, "450 4.2.0 <later@them.example>") > 2 })
	p.set(t, "smtpd_recipient_restrictions =")
	left := func(n int) func(context.Context) bool {
		return func(ctx context.Context) bool {
			var count harness.QueueCount
			return c.Query(ctx, &count, "queue", "count") == nil && len(count.Stale) == 0 && count.Total == n && count.Held == n
		}
	}
	waitFor(t, "all but the held message to be delivered", left(1))
	if p.subjects(t)["held"] > 0 {
		t.Error("the held message was delivered")
	}
	must(t, "queue", "release", held, "--config", config)
	waitFor(t, "the released message to be delivered", left(0))
	want := map[string]int{"fallback": 1, warning: 1, "refused": 1, "suspended": 1, "held": 1}
	for i := range crowd {
		want["down "+strconv.Itoa(i)] = 1
	}
	waitFor(t, "Postfix to deliver all", func(context.Context) bool { return len(p.subjects(t)) >= len(want) })
	if got := p.subjects(t); !maps.Equal(got, want) {
		t.Errorf("Postfix has %v, want %v", got, want)
	}
}

var delayed = regexp.MustCompile(`(?s)report-type=delivery-status.*\nFinal-Recipient: rfc822; later@them.example\nAction: delayed\nStatus: 4.2.0\n`)
