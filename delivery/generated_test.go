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

	"quorumta/delivery/retry"
	"quorumta/delivery/route"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/intake"
	"quorumta/queue/query"
	"quorumta/smtp/smtptest"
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
	// afterShortOutage applies if the hop has refused transactions for up to two minutes.
	afterShortOutage = 35 * time.Second
	// longWaitSample is added after a long outage.
	longWaitSample = 5 * time.Minute
	// stallTimeout is the longest SMTP timeout. It is added for mail that a stalled session may hold.
	stallTimeout = 10 * time.Minute
)

// incident is a generated failure of a smarthost, and the traffic that meets it.
type incident struct {
	smtptest.Failure
	traffic smtptest.Traffic
	random  *rand.Rand
	// One message is sent per interval, and count of them during the failure.
	interval time.Duration
	count    int
	// restartAt is the number of the message before which the node restarts, or -1.
	restartAt int
	// retryInterval is that of the retry rule.
	retryInterval time.Duration

	hop  smtptest.FailingHop
	node *testNode
	sent []sentMessage
}

// sentMessage is a message with a unique recipient.
type sentMessage struct {
	smtptest.Transaction
	id mail.MessageID
	at time.Time
}

// generateIncident returns the incident for a seed. Every fourth one has three nodes.
func generateIncident(seed int) *incident {
	r := rand.New(rand.NewPCG(uint64(seed), 0))
	x := &incident{random: r, interval: 3 * time.Second, count: 50, restartAt: -1, retryInterval: 15 * time.Minute}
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
	x.Failure = smtptest.GenerateFailure(r, x.traffic)
	x.hop.DefaultReply = func(step smtptest.SessionStep, m smtptest.Transaction) string {
		if step == smtptest.StepRcpt && strings.HasPrefix(m.To, "nobody") {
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
				x.checkCost(t)
				x.hop.ClearFailure()
				x.checkRecovery(t)
				x.checkDelays(t)
			})
		})
		if seed%16 == 1 {
			t.Run(fmt.Sprint(seed, " for six days"), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { generateIncident(seed).checkLongOutage(t) })
			})
		}
	}
}

// checkLongOutage lets the failure affect all mail for six days. Each message must get its own four days.
func (x *incident) checkLongOutage(t *testing.T) {
	const day = 24 * time.Hour
	const messages = 8
	step := retry.Step{Letter: 'F', Cutoff: 4 * day, Interval: 6 * time.Hour, Factor: 1}
	x.Scope = smtptest.WholeHop
	x.start(t)
	t.Logf("%+v", x.Failure)
	x.node.rules(func(r *Rules) { r.Retry = ruled(t, retry.Options{PerMessage: true}, step) })
	x.hop.SetFailure(x.Failure)
	for i := range messages {
		for j := range 5 {
			x.send(fmt.Sprint("user", i, "-", j))
		}
		x.node.fastForward(6 * day / messages)
	}
	allowed := outageBudget(6*day) + len(x.sent)*int(1+step.Cutoff/step.Interval)
	if cost := x.hop.Cost(); cost.Rejections > allowed || cost.Connections > allowed {
		t.Errorf("COSTLY: %+v, want at most %d refusals and connections", cost, allowed)
	}
	x.hop.ClearFailure()
	time.Sleep(afterRepair + longWaitSample)
	if x.Reply == smtptest.Stall {
		x.node.fastForward(step.Interval + stallTimeout)
	}
	for i, m := range x.sent {
		age := 6 * day / messages * time.Duration(messages-i/5)
		if arrived, _, _ := x.fate(m); arrived.IsZero() && age < step.Cutoff {
			t.Fatalf("EXPIRED: %s at the age of %v: %s", m.To, age, x.node.history(m.id))
		}
	}
}

// fastForward advances the node's clock by d, in steps that are too small to count as jumps. Simulating each heartbeat
// of several days would take minutes.
func (h *testNode) fastForward(d time.Duration) {
	for end := h.now().Add(d); h.now().Before(end); {
		h.jumped.Add(int64(55 * time.Second))
		h.delivery.failures.ClockLag(h.now())
		time.Sleep(time.Second)
	}
}

// start starts the nodes.
func (x *incident) start(t *testing.T) {
	keeping := queue.Options{Log: slog.New(slog.DiscardHandler), Retention: func() queue.Retention { return queue.Retention{Failed: 24 * time.Hour} }}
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
	if x.Scope == smtptest.OneNode {
		x.Subject = c.leader.Process().Node // the others deliver nothing of their own
	}
}

// send queues a message from a random sender to a user in a random domain, which may be the senders' own.
func (x *incident) send(user string) {
	domains := append([]string{"corp.example"}, x.traffic.Domains...)
	m := sentMessage{at: time.Now(),
		From: x.traffic.Senders[x.random.IntN(len(x.traffic.Senders))],
		To:   user + "@" + domains[x.random.IntN(len(domains))]}
	m.id = x.node.submit(func(s *intake.Submission) { s.Envelope.From, s.OwnClient = address(m.From), true }, m.To)
	x.sent = append(x.sent, m)
}

// play sends mail before and during the failure.
func (x *incident) play() {
	for i := range 8 {
		x.send(fmt.Sprint("earlier", i))
	}
	time.Sleep(10 * time.Second)
	x.sent = nil
	x.hop.SetFailure(x.Failure)
	for i := range x.count {
		if i == x.restartAt {
			x.node.restart()
		}
		switch {
		case i == 0:
			x.send(smtptest.BadUser)
		case i%20 == 7:
			x.send(fmt.Sprint("nobody", i))
		default:
			x.send(fmt.Sprint("user", i))
		}
		time.Sleep(x.interval)
	}
}

// outageBudget returns the extra attempts that one node may make in an outage of the given length.
func outageBudget(lasted time.Duration) int {
	return 20 + int(max(0, lasted-10*time.Minute).Hours()*40/3)
}

// checkCost checks the traffic that the hop has seen during the failure.
func (x *incident) checkCost(t *testing.T) {
	nodes := max(1, len(x.traffic.Nodes))
	first := 1
	extra := nodes * outageBudget(time.Since(x.sent[0].at))
	if x.restartAt > 0 {
		extra += outageBudget(0) / 2 // the interval starts to grow again
	}
	switch {
	case x.isNarrow() && x.IsPermanent():
		first = 2*nodes + 1 // all nodes try it before and after the contrast, and the leader checks for a repair
	case x.isNarrow():
		first = nodes
	}
	if x.Scope == smtptest.OneMessage && x.interval < promptly {
		extra = 0
		if x.Reply == smtptest.Stall || strings.HasPrefix(x.Reply, "421") {
			// The hop may be restarting, so each process tries once more. An attempt in a reused session is repeated.
			extra = nodes + 2
			if x.restartAt > 0 {
				extra += 4
			}
		}
	}
	allowed := extra
	for _, m := range x.sent {
		if x.Affects(m.Transaction) || x.Scope == smtptest.OneNode {
			allowed += first + int(time.Since(m.at)/x.retryInterval)
		}
	}
	cost := x.hop.Cost()
	connections := allowed + 2*len(x.sent) // other mail and bounces
	t.Logf("%+v of %d", cost, allowed)
	if cost.Rejections > allowed || cost.Connections > connections {
		t.Errorf("COSTLY: %+v, want at most %d refusals and %d connections", cost, allowed, connections)
	}
	if x.isNarrow() && x.IsPermanent() && x.interval < promptly && cost.Transmissions > 3*(allowed-extra)/first+extra {
		t.Errorf("COSTLY: %d transmissions, want at most 3 for each rejected message", cost.Transmissions)
	}
}

// isNarrow reports whether the hop accepts comparable mail during the failure.
func (x *incident) isNarrow() bool {
	return x.Scope == smtptest.OneMessage || x.Scope == smtptest.OneSender || x.Scope == smtptest.OneDomain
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
	if x.interval > promptly {
		limit += longWaitSample
	}
	affected := slices.DeleteFunc(slices.Clone(x.sent), func(m sentMessage) bool { return !x.Affects(m.Transaction) })
	if !x.IsPermanent() && (x.isNarrow() || len(affected) == 1) {
		limit = afterRepair + x.retryInterval // isolated deferrals follow the retry rules
	}
	if x.Reply == smtptest.Stall {
		limit += stallTimeout
	}
	if x.Reply == smtptest.Stall && x.Step == smtptest.StepFinalDot {
		limit += 15 * time.Minute // a recipient that is in doubt follows its retry rule
	}
	x.node.waitEmpty()
	if took := time.Since(repaired); took > limit {
		t.Errorf("SLOW RECOVERY: the queue was empty %v after the repair, want at most %v", took, limit)
	}
	allowed := 0
	if x.IsPermanent() && x.interval > loneBounce {
		allowed = 1 // the first message looks like a bad one
		if x.Step == smtptest.StepData || x.Step == smtptest.StepFinalDot {
			allowed = 4 // so few verdicts on the content are no outage
		}
	}
	if failed := x.missing(); len(failed) > allowed && !(x.isNarrow() && x.IsPermanent()) {
		t.Errorf("BOUNCED: %d messages, such as %s: %s", len(failed), failed[0].To, x.node.history(failed[0].id))
	}
	if x.Scope == smtptest.OneMessage && x.IsPermanent() {
		x.checkBadMessage(t)
	}
	resend := queue.BulkResend{Query: query.RetainedQuery{Only: query.FailedRecipients}, By: "operator"}
	if err := x.node.ResendAll(t.Context(), resend, nil, func(queue.ResendEffect) {}); err != nil {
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
	if x.Reply == smtptest.Stall && x.Scope == smtptest.OneNode {
		limit += stallTimeout
	}
	for _, m := range x.sent {
		done, bounced, _ := x.fate(m)
		if strings.HasPrefix(m.To, "nobody") {
			done = bounced
		}
		if !x.Affects(m.Transaction) && (done.IsZero() || done.Sub(m.at) > limit) {
			t.Errorf("HELD UP: %s took %v, want at most %v: %s", m.To, done.Sub(m.at), limit, x.node.history(m.id))
			return
		}
	}
}
