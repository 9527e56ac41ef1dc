package delivery

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/route"
	faults "quorumta/internal/test/outage"
	"quorumta/internal/test/testenv"
	"quorumta/mail"
	"quorumta/queue"
)

var (
	failureSeeds = flag.Int("failures", 32, "number of seeds for TestGeneratedFailures")
	firstFailure = flag.Int("first-failure", 1, "first seed for TestGeneratedFailures")
)

// The bounds that TestGeneratedFailures checks.
const (
	// promptly applies to unaffected mail, to unknown users, and to a bad message among other mail.
	promptly = time.Minute
	// loneBounce applies to a bad message if there is no other mail to compare it with.
	loneBounce = 16 * time.Minute
	// afterRepair applies to the mail that has waited.
	afterRepair = 90 * time.Second
	// longWaitSample is added for a single deferred message, and after an hour without new failures.
	longWaitSample = 5 * time.Minute
	// stallTimeout is the longest SMTP timeout. It is added for mail that a stalled session may hold.
	stallTimeout = 10 * time.Minute
)

// incident is a generated failure of a smarthost, and the traffic that meets it.
type incident struct {
	faults.Failure
	traffic faults.Traffic
	random  *rand.Rand
	// One message is sent per interval, and count of them during the failure.
	interval time.Duration
	count    int
	// restartAt is the number of the message before which the node restarts, or -1.
	restartAt int

	hop  faults.Hop
	node *testNode
	sent []sentMessage
}

// sentMessage is a message with a unique recipient.
type sentMessage struct {
	faults.Mail
	id mail.MessageID
	at time.Time
}

// generateIncident returns the incident for a seed. Every fourth one has three nodes.
func generateIncident(seed int) *incident {
	r := rand.New(rand.NewPCG(uint64(seed), 0))
	x := &incident{random: r, interval: 3 * time.Second, count: 50, restartAt: -1}
	x.traffic.Senders = []string{"app@corp.example", "billing@corp.example", "news@corp.example", "shop@corp.example"}[:1+3*r.IntN(2)]
	for i := range 3 + r.IntN(6) {
		x.traffic.Domains = append(x.traffic.Domains, fmt.Sprintf("customer%d.example", i))
	}
	if seed%4 == 0 {
		x.traffic.Nodes = []string{"n1", "n2", "n3"}
	} else {
		if r.IntN(3) == 0 {
			x.interval, x.count = 20*time.Minute, 4
		}
		x.restartAt = []int{-1, 0, x.count / 2}[r.IntN(3)]
	}
	x.Failure = faults.Generate(r, x.traffic)
	x.hop.Everyday = func(step faults.Step, m faults.Mail) string {
		if step == faults.RcptTo && strings.HasPrefix(m.To, "nobody") {
			return userUnknown
		}
		return ""
	}
	return x
}

// Whatever a smarthost refuses, and in whatever words, other mail is not held up, a bad message bounces, and the rest
// arrives after the repair.
func TestGeneratedFailures(t *testing.T) {
	testenv.SkipIfShort(t, "simulates many hours")
	for seed := *firstFailure; seed < *firstFailure+*failureSeeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x := generateIncident(seed)
				x.start(t)
				t.Logf("%+v; %d senders, a message every %v, restart at %d", x.Failure, len(x.traffic.Senders), x.interval, x.restartAt)
				x.play()
				x.checkRecovery(t)
				x.checkDelays(t)
			})
		})
	}
}

// start starts the nodes.
func (x *incident) start(t *testing.T) {
	keeping := queue.Options{Log: slog.New(slog.DiscardHandler), KeepFailed: 24 * time.Hour}
	connect := func(o *Options) {
		node := o.Process.Node
		o.Sites.Dial = func(context.Context, netip.AddrPort) (net.Conn, error) {
			client, server := net.Pipe()
			go x.hop.Serve(server, node)
			return client, nil
		}
	}
	if x.traffic.Nodes == nil {
		x.node = openQueue(t, keeping, connect)
		x.node.remote("hop.example")
		x.node.rules(func(r *Rules) {
			r.Router = table(t, x.node.testNet, route.Router{Name: "smarthost", Hosts: [][]string{{"hop.example"}}})
		})
		return
	}
	c := openReplicatedQueues(t, keeping, connect)
	c.useSmarthost()
	x.node = c.leader
	if x.Scope == faults.OneNode {
		x.Subject = c.leader.Process().Node // the others deliver nothing of their own
	}
}

// send queues a message from a random sender to a user in a random domain, which may be the senders' own.
func (x *incident) send(user string) {
	domains := append([]string{"corp.example"}, x.traffic.Domains...)
	m := sentMessage{at: time.Now()}
	m.From = x.traffic.Senders[x.random.IntN(len(x.traffic.Senders))]
	m.To = user + "@" + domains[x.random.IntN(len(domains))]
	m.id = x.node.submit(func(s *queue.Submission) { s.Envelope.From, s.OwnClient = address(m.From), true }, m.To)
	x.sent = append(x.sent, m)
}

// play sends mail before and during the failure, and then repairs the hop.
func (x *incident) play() {
	for i := range 8 {
		x.send(fmt.Sprint("earlier", i))
	}
	time.Sleep(10 * time.Second)
	x.sent = nil
	x.hop.Set(x.Failure)
	for i := range x.count {
		if i == x.restartAt {
			x.node.restart()
		}
		switch {
		case i == 0:
			x.send(faults.BadUser)
		case i%20 == 7:
			x.send(fmt.Sprint("nobody", i))
		default:
			x.send(fmt.Sprint("user", i))
		}
		time.Sleep(x.interval)
	}
	x.hop.Repair()
}

// fate returns when the hop accepted m and its bounce, or zero times, and how often it received the content of m.
func (x *incident) fate(m sentMessage) (arrived, bounced time.Time, transmissions int) {
	for _, a := range slices.Backward(x.hop.Arrivals()) {
		if a.To == m.To {
			transmissions++
		}
		if a.Accepted && a.To == m.To {
			arrived = a.At
		}
		if a.Accepted && a.From == "" && strings.Contains(a.Content, m.To) {
			bounced = a.At
		}
	}
	return arrived, bounced, transmissions
}

// missing returns the messages for existing users that have not arrived.
func (x *incident) missing() []sentMessage {
	return slices.DeleteFunc(slices.Clone(x.sent), func(m sentMessage) bool {
		arrived, _, _ := x.fate(m)
		return !arrived.IsZero() || strings.HasPrefix(m.To, "nobody")
	})
}

// checkRecovery checks that all mail arrives after the repair, and that an outage needs no resend.
func (x *incident) checkRecovery(t *testing.T) {
	repaired := time.Now()
	limit := afterRepair
	isRecent := func(m sentMessage) bool { return x.Affects(m.Mail) && time.Since(m.at) < time.Hour }
	narrow := x.Scope == faults.OneMessage || x.Scope == faults.OneSender || x.Scope == faults.OneDomain
	if x.interval > promptly && (narrow || !slices.ContainsFunc(x.sent, isRecent)) {
		limit += longWaitSample
	}
	if x.Reply == faults.Stall {
		limit += stallTimeout
	}
	if x.Reply == faults.Stall && x.Step == faults.Dot {
		limit += 15 * time.Minute // a recipient that is in doubt follows its retry rule
	}
	x.node.waitEmpty()
	if took := time.Since(repaired); took > limit {
		t.Errorf("SLOW RECOVERY: the queue was empty %v after the repair, want at most %v", took, limit)
	}
	allowed := 0
	if x.Permanent() && x.interval > loneBounce {
		allowed = 1 // the first message looks like a bad one
	}
	if failed := x.missing(); len(failed) > allowed && !(narrow && x.Permanent()) {
		t.Errorf("BOUNCED: %d messages, such as %s: %s", len(failed), failed[0].To, x.node.history(failed[0].id))
	}
	if x.Scope == faults.OneMessage && x.Permanent() {
		x.checkBadMessage(t)
	}
	resend := queue.BulkResend{Query: queue.RetainedQuery{Only: queue.FailedRecipients}, By: "operator"}
	if err := x.node.ResendAll(t.Context(), resend, func(queue.ResendEffect) {}); err != nil {
		t.Fatal(err)
	}
	x.node.waitEmpty()
	if lost := x.missing(); len(lost) > 0 {
		t.Errorf("LOST: %d messages, such as %s: %s", len(lost), lost[0].To, x.node.history(lost[0].id))
	}
}

// checkBadMessage checks that the only rejected message has bounced in time.
func (x *incident) checkBadMessage(t *testing.T) {
	limit := promptly
	if x.interval > promptly {
		limit = loneBounce
	}
	m := x.sent[0]
	if _, bounced, transmissions := x.fate(m); bounced.IsZero() || bounced.Sub(m.at) > limit || transmissions > 3 {
		t.Errorf("LATE BOUNCE: after %v and %d transmissions, want at most %v and 3: %s", bounced.Sub(m.at), transmissions, limit, x.node.history(m.id))
	}
}

// checkDelays checks the mail that some node could deliver throughout the failure.
func (x *incident) checkDelays(t *testing.T) {
	limit := promptly
	if x.Reply == faults.Stall && x.Scope == faults.OneNode {
		limit += stallTimeout
	}
	for _, m := range x.sent {
		done, bounced, _ := x.fate(m)
		if strings.HasPrefix(m.To, "nobody") {
			done = bounced
		}
		if !x.Affects(m.Mail) && (done.IsZero() || done.Sub(m.at) > limit) {
			t.Errorf("HELD UP: %s took %v, want at most %v: %s", m.To, done.Sub(m.at), limit, x.node.history(m.id))
			return
		}
	}
}
