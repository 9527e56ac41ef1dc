package sim_test

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/textproto"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/delivery"
	"quorumta/delivery/dsn"
	"quorumta/delivery/retry"
	"quorumta/delivery/route"
	"quorumta/queue"
	"quorumta/queue/query"
)

var hopSeeds = flag.Int("hopseeds", 1, "number of seeds for TestRejectingHop, starting at -seed")

// smarthostRules sends all mail to one next hop. Retries are so rare that only the detection of the hop's recovery
// can deliver deferred mail within a run.
func smarthostRules(log *slog.Logger) delivery.Rules {
	router := route.Router{Name: "smarthost", Hosts: [][]string{{"sink1.example"}}}
	rule := retry.Rule{Name: "rarely", Steps: []retry.Step{{Letter: 'F', Cutoff: 96 * time.Hour, Interval: 6 * time.Hour, Factor: 1}}}
	return delivery.Rules{
		Router: mustSucceed(route.New(route.Options{Hostname: "us.example", Resolver: zone{}, Routers: []route.Router{router}})),
		Retry:  mustSucceed(retry.New([]retry.Rule{rule}, retry.Options{})),
		DSN:    &dsn.Builder{Hostname: "us.example", Postmaster: parse("postmaster@us.example"), DoubleBounces: true, Log: log},
	}
}

// hopFault is how a next hop rejects everything. The zero value is a working hop.
type hopFault struct {
	step, reply string
	// ownDomain exempts the recipients in the senders' domain.
	ownDomain bool
}

// drawHopFaults returns a fault with one of the replies for each step, in a random order.
func drawHopFaults(random *rand.Rand, steps []string, replies ...string) (list []hopFault) {
	for _, i := range random.Perm(len(steps)) {
		list = append(list, hopFault{steps[i], replies[random.IntN(len(replies))], steps[i] == "RCPT" && random.IntN(2) == 0})
	}
	return list
}

// rejectingHop is a smarthost that records what recipients and senders would receive.
type rejectingHop struct {
	mu    sync.Mutex // guards all below
	fault hopFault
	// rejections counts the replies of the current fault.
	rejections int
	// delivered and reported are keyed by the sender and the recipient. reported holds those that a bounce names.
	delivered, reported map[[2]string]bool
}

// setFault replaces the fault, and returns how often the old one has occurred.
func (h *rejectingHop) setFault(f hopFault) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := h.rejections
	h.fault = f
	h.rejections = 0
	return n
}

// rejection returns the negative reply at a step, or "".
func (h *rejectingHop) rejection(step, address string) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch f := h.fault; {
	case f.step == step && !(f.ownDomain && strings.HasSuffix(address, "@sink1.example")):
		h.rejections++
		return f.reply
	case step == "MAIL" && (f.step == "greeting" || f.step == "EHLO"):
		return "421 4.3.2 Restarting" // ends the sessions that are past those steps
	case step == "RCPT" && strings.HasPrefix(address, "nobody"):
		return "550 5.1.1 No such user"
	}
	return ""
}

// serve runs one SMTP session.
func (h *rejectingHop) serve(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	c := textproto.NewConn(conn)
	reply := func(step, address, positive string) bool {
		negative := h.rejection(step, address)
		return c.PrintfLine("%s", cmp.Or(negative, positive)) == nil && negative == ""
	}
	if !reply("greeting", "", "220 hop") {
		return
	}
	var from string
	var to []string
	for {
		line, err := c.ReadLine()
		if err != nil {
			return
		}
		switch verb, _, _ := strings.Cut(line, " "); verb {
		case "EHLO", "HELO":
			reply("EHLO", "", "250 hop")
		case "MAIL":
			from = path(line)
			to = nil
			reply(verb, from, "250 ok")
		case "RCPT":
			if reply(verb, path(line), "250 ok") {
				to = append(to, path(line))
			}
		case "DATA":
			if !reply(verb, "", "354 go on") {
				continue
			}
			if content, err := io.ReadAll(c.DotReader()); err == nil && reply("dot", "", "250 ok") {
				h.record(from, to, string(content))
			}
		default:
			reply(verb, "", "250 ok")
		}
	}
}

// failedRecipient matches the report of a failure in a DSN.
var failedRecipient = regexp.MustCompile(`Final-Recipient: rfc822; ?(\S+)\n(?:.+\n)*?Action: failed`)

// record notes a message that the hop has accepted.
func (h *rejectingHop) record(from string, to []string, content string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, rcpt := range to {
		h.delivered[[2]string{from, rcpt}] = true
		for _, m := range failedRecipient.FindAllStringSubmatch(content, -1) {
			h.reported[[2]string{rcpt, m[1]}] = true
		}
	}
}

// missing returns the recipients of acknowledged messages that did not get them. If mayBounce is set, it excuses
// those whose sender has received a bounce, and otherwise those that do not exist.
func (h *rejectingHop) missing(messages []*testMessage, mayBounce bool) (list [][2]string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, m := range messages {
		for _, to := range m.to {
			key := [2]string{m.from(), to}
			excused := h.reported[key]
			if !mayBounce {
				excused = strings.HasPrefix(to, "nobody")
			}
			if m.result == acknowledged && !h.delivered[key] && !excused {
				list = append(list, key)
			}
		}
	}
	return list
}

// An accepted message is delivered, or its sender is told, or it is kept for an operator, although the next hop
// rejects everything while leaders fail. Only what arrives at the hop counts. If the hop says that it refuses us,
// all mail arrives without a command.
func TestRejectingHop(t *testing.T) {
	for i := range *hopSeeds {
		seed := *first + uint64(i)
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			t.Parallel()
			stalls.InSubprocess(t, func() {
				log := newRunLog(t)
				inVirtualTime(t, log, func(t *testing.T) { playRejectingHop(t, seed, log) })
			})
		})
	}
}

// playRejectingHop runs TestRejectingHop for one seed.
func playRejectingHop(t *testing.T, seed uint64, log *runLog) {
	log.begin()
	defer log.report(t)
	random := rand.New(rand.NewPCG(seed, 0))
	c := NewCluster(t, layout{nodes: 3, smarthost: true}, rand.New(rand.NewPCG(seed, 1)), log)
	hop := &rejectingHop{delivered: map[[2]string]bool{}, reported: map[[2]string]bool{}}
	listener := mustSucceed(c.net.Host("sink1").Listen(sinks["sink1"].String() + ":25"))
	var sessions sync.WaitGroup
	sessions.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			sessions.Go(func() { hop.serve(conn) })
		}
	})
	defer sessions.Wait()
	defer c.net.Crash("sink1")
	defer c.Close()
	c.settle()
	in := &load{cluster: c, random: rand.New(rand.NewPCG(seed, 3)), every: 250 * time.Millisecond}

	steps := []string{"greeting", "EHLO", "MAIL", "RCPT", "DATA", "dot"}
	for _, f := range drawHopFaults(random, steps, "554 5.7.1 Relay access denied", "454 4.7.1 Relay access denied", "530 5.7.0 Authentication required") {
		c.playHopFault(hop, f, in)
	}
	if list := hop.missing(in.messages, false); len(list) > 0 && !log.failed() {
		log.complain("BOUNCED: %d recipients failed because the hop refused us, such as %v", len(list), list[0])
	}
	for _, f := range drawHopFaults(random, steps[2:], "550 5.1.1 No such user", "554 5.7.1 Access denied", "550 No") {
		c.playHopFault(hop, f, in)
	}
	c.playHopFault(hop, hopFault{step: "dot", reply: "554 5.7.1 Virus found"}, in) // the first messages bounce
	if log.failed() {
		return
	}
	untold := len(hop.missing(in.messages, true))
	c.pass(time.Minute, 2*time.Minute) // content that is not retained is gone by then
	resend := queue.BulkResend{Query: query.RetainedQuery{Only: query.DeadLetterRecipients}, By: "operator"}
	if err := c.process(c.names[0]).queue.ResendAll(context.Background(), resend, nil, func(queue.ResendEffect) {}); err != nil {
		log.complain("resend the dead letters: %v", err)
	}
	if err := c.awaitEmptyQueue(time.Minute); err != nil {
		log.complain("the resent mail stays queued: %v", err)
	}
	if list := hop.missing(in.messages, true); len(list) > 0 {
		log.complain("VANISHED: %d recipients were neither delivered, reported nor kept, such as %v", len(list), list[0])
	}
	if untold == 0 {
		log.complain("no recipient depended on a dead letter")
	}
	log.complainAll(c.checkReplicasEqual())
	t.Logf("%d messages; %d recipients depended on dead letters", len(in.messages), untold)
}

// playHopFault breaks the hop under load, makes a leader fail meanwhile, repairs the hop, and waits for the queue
// to empty. The load ends before or after the repair.
func (c *Cluster) playHopFault(hop *rejectingHop, f hopFault, in *load) {
	if c.log.failed() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), between(c.random, 10*time.Second, 20*time.Second))
	defer cancel()
	var loading sync.WaitGroup
	loading.Go(func() { in.run(ctx) })
	c.pass(time.Second, 3*time.Second)
	c.log.logf("the hop breaks: %+v", f)
	hop.setFault(f)
	c.pass(2*time.Second, 5*time.Second)
	victim := c.Leader(cluster.ShardID(1 + c.random.IntN(len(c.names))))
	c.down(victim)
	c.pass(3*time.Second, 8*time.Second)
	c.up(victim)
	c.pass(0, 8*time.Second)
	c.log.logf("the hop is repaired")
	if hop.setFault(hopFault{}) == 0 {
		c.log.complain("no mail met the fault %+v", f)
	}
	loading.Wait()
	if err := c.awaitEmptyQueue(5 * time.Minute); err != nil {
		c.log.complain("NOT RESUMED: after %+v: %v", f, err)
	}
}
