package delivery

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/outcome"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/transport"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/internal/formatversion"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/leader"
)

const (
	scanTimeout    = "451 4.4.2 Timeout while scanning the message"
	vagueRejection = "554 No"
	addressRefusal = "554 5.7.1 Client host rejected: your IP is not allowed"
	// beforeRepeat is a little less than the time for which an unanswered final dot is not repeated.
	beforeRepeat = outcome.DefaultRepeatDelay - 10*time.Second
)

// finalDot is one transmission. node is 0 for the leader, and otherwise the number of the helper.
type finalDot struct {
	user, host string
	node       int
	accepted   bool
}

// dotHop is a cluster whose next hop answers each final dot as a test says.
type dotHop struct {
	*replicas
	t *testing.T

	mu     sync.Mutex // guards all below
	answer func(finalDot) string
	dots   []finalDot
	// downUntil is the time until which all hosts refuse connections.
	downUntil time.Time
}

// dotSetup describes the cluster and its next hop. The zero value has one SMTP host, at the newest format version.
type dotSetup struct {
	hosts, version          int
	lmtp, upstreams, byMX   bool
	holdInDoubt, shortRetry bool
}

// withDotHop runs test with a next hop that has accepted a message, and from now on gives the replies of answer.
func withDotHop(t *testing.T, name string, setup dotSetup, answer func(finalDot) string, test func(*dotHop)) {
	testenv.SkipIfShort(t, "runs several clusters")
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := &dotHop{t: t, answer: func(finalDot) string { return "" }}
			version := formatversion.Newest
			if setup.version != 0 {
				version = setup.version
			}
			h.replicas = openAtVersion(t, version, queue.Options{HoldInDoubt: setup.holdInDoubt, Log: slog.New(slog.DiscardHandler)}, func(o *Options) {
				o.Sites.SMTP.Timeouts.Dot = 5 * time.Second
				o.Transports = map[string]site.Transport{"boxes": {SMTP: smtpclient.Options{Hostname: "us.example", LMTP: true}}}
				if setup.shortRetry {
					o.Retry = every(t, 5*time.Second, time.Hour)
				}
				dial := o.Sites.Dial
				o.Sites.Dial = func(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
					if h.isDown() {
						return nil, net.ErrClosed
					}
					return dial(ctx, to)
				}
			})
			for i, node := range h.all() {
				h.connect(i, node, setup)
			}
			h.send("earlier")
			h.drained(5 * time.Second)
			time.Sleep(time.Minute)
			h.setAnswer(answer)
			test(h)
		})
	})
}

// connect routes the mail of a node to the hop.
func (h *dotHop) connect(index int, node *testNode, setup dotSetup) {
	router := route.Router{Name: "out", MX: setup.byMX}
	node.exchangers = map[string][]string{}
	for i := range max(setup.hosts, 1) {
		host := fmt.Sprintf("h%d.example", i+1)
		switch {
		case setup.byMX:
			node.exchangers["x.example"] = append(node.exchangers["x.example"], host)
		case setup.upstreams:
			router.HostOptions.Upstreams = append(router.HostOptions.Upstreams, route.Upstream{Hosts: [][]string{{host}}})
		default:
			router.Hosts = append(router.Hosts, []string{host})
		}
		r := node.remote(host)
		r.reply = func(line string) string {
			if line != "." && !strings.HasPrefix(line, ". ") {
				return ""
			}
			got := r.got()
			to := strings.TrimPrefix(line, ". ")
			if line == "." {
				to = got[len(got)-1].to[0]
			}
			user, _, _ := strings.Cut(to, "@")
			return h.record(finalDot{user: user, host: host, node: index})
		}
	}
	if setup.lmtp {
		router.Transport = "boxes"
	}
	node.rules(func(r *Rules) { r.Router = table(h.t, node.testNet, router) })
}

func (h *dotHop) record(d finalDot) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	reply := h.answer(d)
	d.accepted = reply == ""
	h.dots = append(h.dots, d)
	if reply == "crash" {
		h.downUntil = time.Now().Add(5 * time.Second)
		return "close"
	}
	return reply
}

func (h *dotHop) isDown() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Now().Before(h.downUntil)
}

func (h *dotHop) setAnswer(answer func(finalDot) string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.answer = answer
}

func (h *dotHop) repair() { h.setAnswer(func(finalDot) string { return "" }) }

func (h *dotHop) send(user string) mail.MessageID { return h.leader.submit(nil, user+"@x.example") }

// flow sends a message to a numbered user at each interval, for the given time.
func (h *dotHop) flow(prefix string, interval, total time.Duration) {
	for i := range int(total / interval) {
		time.Sleep(interval)
		h.send(fmt.Sprint(prefix, i))
	}
	time.Sleep(time.Second)
}

// dotsFor returns the transmissions for the users with a prefix.
func (h *dotHop) dotsFor(prefix string) []finalDot {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(h.dots), func(d finalDot) bool { return !strings.HasPrefix(d.user, prefix) })
}

// expectNodes checks which nodes have transmitted the mail for the users with a prefix.
func (h *dotHop) expectNodes(prefix string, want ...int) {
	h.t.Helper()
	dots := h.dotsFor(prefix)
	if !slices.EqualFunc(dots, want, func(d finalDot, node int) bool { return d.node == node }) {
		h.t.Fatalf("transmissions for %s: %+v, want them from the nodes %v", prefix, dots, want)
	}
}

// expectCopies checks the number of transmissions for the users with a prefix, and how many of them were accepted.
func (h *dotHop) expectCopies(prefix string, most, leastAccepted int) {
	h.t.Helper()
	dots := h.dotsFor(prefix)
	accepted := len(slices.DeleteFunc(slices.Clone(dots), func(d finalDot) bool { return !d.accepted }))
	if len(dots) > most || accepted < leastAccepted {
		h.t.Fatalf("%d transmissions for %s, of which %d were accepted, want at most %d and at least %d: %+v",
			len(dots), prefix, accepted, most, leastAccepted, dots)
	}
}

// expectNoBounce waits until the queue is empty, and checks that no mail has failed.
func (h *dotHop) expectNoBounce(limit time.Duration) {
	h.t.Helper()
	h.drained(limit)
	h.expectCopies("sender", 0, 0)
}

// forUser answers the final dots for the users with a prefix.
func forUser(prefix, reply string) func(finalDot) string {
	return when(reply, func(d finalDot) bool { return strings.HasPrefix(d.user, prefix) })
}

func when(reply string, applies func(finalDot) bool) func(finalDot) string {
	return func(d finalDot) string {
		if applies(d) {
			return reply
		}
		return ""
	}
}

func TestUnansweredDotIsNotRepeatedForFiveMinutes(t *testing.T) {
	for name, x := range map[string]struct {
		dotSetup
		reply string
		cause event.DoubtCause
	}{
		"crash":            {dotSetup{}, "crash", event.DoubtHangUp},
		"crash, format 14": {dotSetup{version: formatversion.Released}, "crash", event.DoubtHangUp},
		"hang-up":          {dotSetup{shortRetry: true}, "close", event.DoubtHangUp},
		"LMTP":             {dotSetup{lmtp: true}, "crash", event.DoubtHangUp},
		"timeout":          {dotSetup{byMX: true}, "wait", event.DoubtTimeout},
	} {
		withDotHop(t, name, x.dotSetup, forUser("poison", x.reply), func(h *dotHop) {
			id := h.send("poison")
			h.flow("other", 10*time.Second, beforeRepeat)
			h.expectNodes("poison", 0)
			h.expectCopies("other", 29, 29)
			_, records, _ := h.leader.Show(h.t.Context(), id)
			if doubt := records[2].Event.(*event.InDoubt); doubt.CauseBefore(records[3].Event) != x.cause {
				h.t.Errorf("the doubt is %+v, want the cause %d", doubt, x.cause)
			}
			h.repair()
			h.expectNoBounce(20 * time.Second)
			h.expectNodes("poison", 0, 1)
		})
	}
}

func TestOneHangUpIsNoOutage(t *testing.T) {
	withDotHop(t, "", dotSetup{}, forUser("poison", "close"), func(h *dotHop) {
		isFailing := func(s *site.Site) bool {
			_, failing := s.FailingSince()
			return failing
		}
		h.send("poison")
		time.Sleep(2 * time.Minute)
		if slices.ContainsFunc(h.leader.delivery.sites.All(), isFailing) {
			h.t.Error("the hop counts as failing after one hang-up")
		}
		h.flow("poison", time.Second, 3*time.Second)
		if !slices.ContainsFunc(h.leader.delivery.sites.All(), isFailing) {
			h.t.Error("the hop does not count as failing after hang-ups for several messages")
		}
	})
}

func TestOnlyAnOperatorShortensTheWaitAfterADoubt(t *testing.T) {
	withDotHop(t, "", dotSetup{}, forUser("poison", "close"), func(h *dotHop) {
		id := h.send("poison")
		time.Sleep(10 * time.Second)
		q := h.leader.delivery.leaderOf(id)
		if err := h.leader.delivery.makeDue(h.t.Context(), q, id, []uint32{0}); err != nil {
			h.t.Fatal(err)
		}
		if _, err := q.Claim(h.t.Context(), id, []uint32{0}); err != leader.ErrStale {
			h.t.Errorf("Claim() = %v, want ErrStale", err)
		}
		time.Sleep(time.Minute)
		h.expectNodes("poison", 0)
		h.repair()
		if err := h.leader.ApplyAction(h.t.Context(), queue.ActionRetry, id, "operator", ""); err != nil {
			h.t.Fatal(err)
		}
		h.expectNoBounce(5 * time.Second)
	})
}

func TestNewLeaderWaitsAfterADoubt(t *testing.T) {
	for _, version := range []int{formatversion.Released, formatversion.Newest} {
		withDotHop(t, fmt.Sprint(version), dotSetup{version: version}, forUser("poison", "crash"), func(h *dotHop) {
			h.send("poison")
			time.Sleep(time.Second)
			h.network.Partition(h.leader.Process().Node, h.first.Process().Node)
			h.network.Partition(h.leader.Process().Node, h.second.Process().Node)
			time.Sleep(beforeRepeat)
			h.expectNodes("poison", 0)
			h.repair()
			time.Sleep(20 * time.Second)
			h.expectCopies("poison", 2, 1)
		})
	}
}

func TestDoubtGetsOneTryAtADifferentHost(t *testing.T) {
	firstHost := when("close", func(d finalDot) bool { return d.host == "h1.example" })
	for name, setup := range map[string]dotSetup{"hosts": {hosts: 3}, "MX": {hosts: 3, byMX: true}, "upstreams": {hosts: 3, upstreams: true}} {
		withDotHop(t, name, setup, firstHost, func(h *dotHop) {
			h.send("lucky")
			h.expectNoBounce(5 * time.Second)
			h.expectCopies("lucky", 2, 1)
			h.setAnswer(forUser("poison", "close"))
			h.send("poison")
			h.flow("other", 30*time.Second, beforeRepeat)
			if dots := h.dotsFor("poison"); len(dots) != 2 || dots[0].host == dots[1].host {
				h.t.Errorf("transmissions: %+v, want two at different hosts", dots)
			}
		})
	}
	withDotHop(t, "the other host is down", dotSetup{hosts: 2}, firstHost, func(h *dotHop) {
		h.leader.remote("h2.example").change(func(r *remote) { r.refuse = true })
		h.send("poison")
		time.Sleep(beforeRepeat)
		h.expectNodes("poison", 0)
	})
	withDotHop(t, "hold", dotSetup{hosts: 2, holdInDoubt: true}, firstHost, func(h *dotHop) {
		id := h.send("poison")
		time.Sleep(time.Minute)
		h.expectNodes("poison", 0)
		h.repair()
		if err := h.leader.ApplyAction(h.t.Context(), queue.ActionRelease, id, "operator", ""); err != nil {
			h.t.Fatal(err)
		}
		h.expectNoBounce(5 * time.Second)
	})
}

func TestHopThatHangsUpOnAllMailGetsEachMessageOnce(t *testing.T) {
	withDotHop(t, "", dotSetup{}, forUser("user", "close"), func(h *dotHop) {
		h.flow("user", 3*time.Second, 63*time.Second)
		h.expectCopies("user", 6, 0) // three, and then one after each backoff
		h.repair()
		time.Sleep(time.Minute)
		h.expectCopies("user", 21, 15)
		h.expectNoBounce(outcome.DefaultRepeatDelay)
	})
}

func TestNodeThatCannotFinishTransfersHandsOverItsLaterMail(t *testing.T) {
	for _, reply := range []string{"close", "wait", scanTimeout, vagueRejection} {
		withDotHop(t, reply, dotSetup{}, when(reply, func(d finalDot) bool { return d.node == 0 }), func(h *dotHop) {
			h.flow("user", 3*time.Second, 2*time.Minute)
			time.Sleep(10 * time.Second)
			h.expectCopies("user", 44, 34)
			h.expectNoBounce(maxEvidenceWait)
			h.expectCopies("user", 46, 40)
		})
	}
}

func TestRefusalOfOneMessageIsNotRepeatedByOtherNodes(t *testing.T) {
	for setup, replies := range map[dotSetup][]string{
		{}: {scanTimeout, "421 4.3.0 Internal error", vagueRejection}, {lmtp: true}: {scanTimeout}, {version: formatversion.Released}: {scanTimeout},
	} {
		for _, reply := range replies {
			withDotHop(t, fmt.Sprint(reply, setup), setup, forUser("odd", reply), func(h *dotHop) {
				h.send("odd")
				time.Sleep(beforeRepeat)
				h.expectNodes("odd", 0)
				h.repair()
				h.expectNoBounce(maxEvidenceWait)
				h.expectNodes("odd", 0, 1)
			})
		}
	}
}

// maxEvidenceWait is how long a rejection waits for other mail to compare it with.
const maxEvidenceWait = 15 * time.Minute

func TestRejectedContentBouncesOnceASecondNodeHasTriedIt(t *testing.T) {
	withDotHop(t, "all nodes", dotSetup{}, forUser("odd", vagueRejection), func(h *dotHop) {
		h.send("odd")
		h.flow("other", 3*time.Second, 30*time.Second)
		h.expectNodes("odd", 0, 1)
		h.expectCopies("sender", 1, 1)
	})
	withDotHop(t, "one node", dotSetup{}, when(vagueRejection, func(d finalDot) bool { return d.user == "odd" && d.node == 0 }), func(h *dotHop) {
		h.send("odd")
		h.flow("other", 3*time.Second, 30*time.Second)
		h.expectNoBounce(time.Second)
		h.expectNodes("odd", 0, 1)
	})
}

func TestSimilarDeferredMessagesAreNoOutage(t *testing.T) {
	for _, setup := range []dotSetup{{}, {lmtp: true}} {
		withDotHop(t, fmt.Sprint(setup), setup, forUser("large", scanTimeout), func(h *dotHop) {
			for i := range 5 {
				h.send(fmt.Sprint("large", i))
				time.Sleep(10 * time.Millisecond)
			}
			h.flow("small", 10*time.Second, beforeRepeat)
			h.expectCopies("large", 5, 0)
			h.expectCopies("small", 29, 29)
			h.repair()
			h.expectNoBounce(30 * time.Second)
		})
	}
}

func TestHopThatDefersAllContentIsTestedWithNewMail(t *testing.T) {
	for _, reply := range []string{scanTimeout, "451 4.3.0 Try again later"} {
		withDotHop(t, reply, dotSetup{}, forUser("", reply), func(h *dotHop) {
			h.flow("user", 3*time.Second, time.Minute)
			h.expectCopies("user", 20, 0)
			time.Sleep(time.Minute) // without new mail, one sample tests the hop
			h.expectCopies("user", 21, 0)
			h.repair()
			h.send("new")
			h.expectNoBounce(45 * time.Second)
			h.expectCopies("user", 41, 20)
		})
	}
}

func TestAttemptTransmitsAtMostTwice(t *testing.T) {
	for name, setup := range map[string]dotSetup{"hosts": {hosts: 5}, "MX": {hosts: 5, byMX: true}, "upstreams": {hosts: 5, upstreams: true}} {
		withDotHop(t, name, setup, when(scanTimeout, func(d finalDot) bool { return d.host != "h4.example" }), func(h *dotHop) {
			h.send("odd")
			time.Sleep(beforeRepeat)
			h.expectNodes("odd", 0, 0)
			h.expectNoBounce(20 * time.Second) // the next attempt starts at the third host
		})
	}
	firstTwo := when("554 5.6.0 Bad content", func(d finalDot) bool { return d.host != "h3.example" })
	withDotHop(t, "rejected by two upstreams", dotSetup{hosts: 3, upstreams: true}, firstTwo, func(h *dotHop) {
		h.send("odd")
		h.expectNoBounce(outcome.DefaultRepeatDelay + time.Minute)
		h.expectCopies("odd", 3, 1)
	})
	withDotHop(t, "rejected by all upstreams", dotSetup{hosts: 3, upstreams: true}, forUser("odd", "554 5.6.0 Bad content"), func(h *dotHop) {
		h.send("odd")
		h.drained(outcome.DefaultRepeatDelay + time.Minute)
		h.expectCopies("odd", 4, 0)
		h.expectCopies("sender", 1, 1)
	})
}

func TestRefusalOfOurAddressGoesToOneOtherNode(t *testing.T) {
	withDotHop(t, "one node", dotSetup{}, when(addressRefusal, func(d finalDot) bool { return d.node == 0 }), func(h *dotHop) {
		h.send("user")
		h.expectNoBounce(2 * time.Second)
		h.expectNodes("user", 0, 1)
	})
	withDotHop(t, "two nodes", dotSetup{}, when(addressRefusal, func(d finalDot) bool { return d.node < 2 }), func(h *dotHop) {
		h.send("user")
		time.Sleep(2 * time.Second)
		h.expectNodes("user", 0, 1)
		h.expectNoBounce(outcome.DefaultRepeatDelay)
		h.expectNodes("user", 0, 1, 2)
	})
}

// lockedMailbox is a transport without hosts that defers every message after it has read it.
type lockedMailbox struct{ transport.Discard }

func (m lockedMailbox) Open(context.Context) (transport.Conn, error) { return m, nil }

func (m lockedMailbox) Send(ctx context.Context, message *transport.Message) (transport.Result, error) {
	res, err := m.Discard.Send(ctx, message)
	res.Final = mail.Reply{Code: 451, Enhanced: "4.2.0", Text: "Internal error"}
	return res, err
}

func TestLocalMailboxFailureGoesToAnotherNode(t *testing.T) {
	inReplicas(t, func(t *testing.T, c *replicas) {
		for i, mailbox := range []transport.Opener{lockedMailbox{}, transport.Discard{}, transport.Discard{}} {
			node := c.all()[i]
			node.rules(func(r *Rules) {
				r.Router = table(t, node.testNet, route.Router{Name: "local", Accept: "mailbox"})
				r.Transports = map[string]site.Transport{"mailbox": {Local: mailbox}}
			})
		}
		c.leader.submit(nil, "user@x.example")
		c.drained(2 * time.Second)
	})
}

func TestRateLimitAfterTheDotIsRetriedEarly(t *testing.T) {
	withDotHop(t, "", dotSetup{}, forUser("user", "450 4.7.28 Rate limit exceeded, you are sending too fast"), func(h *dotHop) {
		h.send("user")
		time.Sleep(500 * time.Millisecond)
		h.repair()
		h.expectNoBounce(time.Minute)
		h.expectNodes("user", 0, 0)
	})
}

func TestStoredReplyHasOnlyTheServersWords(t *testing.T) {
	withDotHop(t, "", dotSetup{}, forUser("user", "451 4.3.0 Try again later"), func(h *dotHop) {
		h.flow("user", time.Second, 6*time.Second)
		id := h.send("user")
		time.Sleep(time.Second)
		_, records, _ := h.leader.Show(h.t.Context(), id)
		a := records[len(records)-1].Event.(*event.Deferred).Attempt
		if a.Reply.Text != "Try again later" || a.Remark != event.RemarkRejectsOthers {
			h.t.Errorf("the stored reply is %q, with the remark %q", a.Reply, a.Remark)
		}
	})
}
