package delivery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/route"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// resendScene is a node that retains all mail. Its next hop for a.example rejects the local-parts that start with
// "bad" until it is repaired, and defers those that start with "slow". Bounces fail, and so cause dead letters.
type resendScene struct {
	*testNode
	hop      *remote
	repaired atomic.Bool
	seen     int
}

// withResendScene runs f in virtual time.
func withResendScene(t *testing.T, f func(t *testing.T, s *resendScene)) {
	synctest.Test(t, func(t *testing.T) {
		retention := func() queue.Retention { return queue.Retention{Content: 240 * time.Hour, Undelivered: 240 * time.Hour} }
		s := &resendScene{testNode: openQueue(t, queue.Options{Retention: retention}, nil)}
		s.remote("sender.example").reply = always("RCPT", "550 5.1.1 unknown")
		s.hop = s.remote("a.example")
		s.hop.reply = func(line string) string {
			switch {
			case s.repaired.Load():
			case strings.HasPrefix(line, "RCPT TO:<bad"):
				return "550 5.1.1 unknown"
			case strings.HasPrefix(line, "RCPT TO:<slow"):
				return "450 4.2.0 busy"
			}
			return ""
		}
		f(t, s)
	})
}

// route sets the routers that precede the one for the internet.
func (s *resendScene) route(routers ...route.Router) {
	s.rules(func(r *Rules) { r.Router = table(s.t, s.testNet, append(routers, internet())...) })
}

// settle lets the attempts that are due end, and their bounces too.
func (s *resendScene) settle() { time.Sleep(time.Minute) }

// expect checks the local-parts that the next hop has accepted since the last call.
func (s *resendScene) expect(want string) {
	s.t.Helper()
	s.settle()
	var got []string
	received := s.hop.got()
	for _, m := range received[s.seen:] {
		got = append(got, m.to...)
	}
	s.seen = len(received)
	slices.Sort(got)
	if text := strings.ReplaceAll(strings.Join(got, " "), "@a.example", ""); text != want {
		s.t.Errorf("the mail reached %.200q, want %.200q", text, want)
	}
}

// expectDead checks the number of failed recipients of all dead letters.
func (s *resendScene) expectDead(want int) {
	s.t.Helper()
	got := 0
	err := s.EachRetained(s.t.Context(), query.RetainedQuery{Only: query.DeadLetterRecipients}, func(page []query.Retained) error {
		for _, m := range page {
			got += len(m.Recipients)
		}
		return nil
	})
	if err != nil || got != want {
		s.t.Errorf("the dead letters have %d recipients, error %v; want %d", got, err, want)
	}
}

// resendFailed resends to all failed recipients, and returns the copies.
func (s *resendScene) resendFailed() (copies []mail.MessageID) {
	s.t.Helper()
	request := queue.BulkResend{Query: query.RetainedQuery{Only: query.FailedRecipients}, By: "op"}
	if err := s.ResendAll(s.t.Context(), request, nil, func(e queue.ResendEffect) { copies = append(copies, e.Copies...) }); err != nil {
		s.t.Fatal(err)
	}
	return copies
}

// resend resends a message to the given local-parts, or to its own recipients.
func (s *resendScene) resend(id mail.MessageID, to ...string) queue.ResendResult {
	s.t.Helper()
	request := queue.ResendRequest{ID: id, By: "op"}
	for _, local := range to {
		request.To = append(request.To, address(local+"@a.example"))
	}
	done, err := s.Resend(s.t.Context(), request)
	if err != nil {
		s.t.Fatal(err)
	}
	return done
}

// edit changes the recipients of a message.
func (s *resendScene) edit(id mail.MessageID, e queue.RecipientEdit) {
	s.t.Helper()
	if err := s.Edit(s.t.Context(), id, e, "op", ""); err != nil {
		s.t.Fatal(err)
	}
}

func TestResendOfARepairedAliasReachesOnlyItsNewMember(t *testing.T) {
	withResendScene(t, func(t *testing.T, s *resendScene) {
		s.route(alias(t, "team", `"ann@a.example, slow@a.example, bad@a.example"`))
		id := s.submit(nil, "ann@a.example", "slow@a.example", "team@a.example")
		s.expect("ann")
		s.edit(id, queue.RecipientEdit{Drop: []mail.Address{address("slow@a.example")}})
		s.repaired.Store(true)
		s.route(alias(t, "team", `"ann@a.example, slow@a.example, bob@a.example"`))
		s.resendFailed()
		s.expect("bob")
		s.expectDead(0)
		s.resendFailed()
		s.expect("")
	})
}

func TestResendOfAMessageRespectsItsEdits(t *testing.T) {
	withResendScene(t, func(t *testing.T, s *resendScene) {
		s.route(alias(t, "team", `"ann@a.example, slow1@a.example, slow2@a.example"`), alias(t, "void", `":blackhole:"`))
		id := s.submit(nil, "team@a.example", "slow2@a.example", "slow3@a.example", "void@a.example")
		s.expect("ann")
		s.edit(id, queue.RecipientEdit{
			Drop:    []mail.Address{address("slow1@a.example"), address("slow2@a.example")},
			Replace: []queue.Replacement{{Old: address("slow3@a.example"), New: address("bob@a.example")}},
			Add:     []mail.Address{address("cid@a.example")},
		})
		s.expect("bob cid")
		s.repaired.Store(true)
		s.route(alias(t, "team", `"ann@a.example, slow1@a.example, slow2@a.example"`))
		if done := s.resend(id); len(done.Withdrawn) != 4 {
			t.Errorf("the resend reports %v as left out, want the three slow ones and void", done.Withdrawn)
		}
		s.expect("ann bob cid")
		s.resend(id, "team")
		s.expect("ann")
		s.resend(id, "slow1", "void")
		s.expect("slow1 void")
	})
}

func TestResendOfAFailedAddressLeavesItsCopiesAlone(t *testing.T) {
	withResendScene(t, func(t *testing.T, s *resendScene) {
		deputy := alias(t, "bad", `"deputy@a.example"`)
		deputy.Redirect.Unseen = true
		s.route(deputy)
		named := s.submit(nil, "bad@a.example")
		s.submit(nil, "bad@a.example")
		s.expect("deputy deputy")
		s.repaired.Store(true)
		s.resend(named, "bad")
		s.resendFailed()
		s.expect("bad bad")
	})
}

func TestResendKeepsMailInItsSandbox(t *testing.T) {
	withResendScene(t, func(t *testing.T, s *resendScene) {
		id := s.submit(func(m *intake.Submission) {
			m.Sandbox = event.Sandbox{Application: "staging", To: address("bad-qa@a.example"), Except: []string{"sender.example"}}
		}, "ann@a.example", "bob@a.example")
		s.expect("")
		s.repaired.Store(true)
		s.resendFailed()
		s.expect("bad-qa")
		s.resend(id)
		s.expect("bad-qa")
		s.resend(id, "ann", "cid")
		s.expect("bad-qa")
	})
}

func TestCorrectionSettlesOnlyTheRecipientThatItReplaces(t *testing.T) {
	withResendScene(t, func(t *testing.T, s *resendScene) {
		id := s.submit(nil, "ann@a.example", "badger@a.example", "bad-luck@a.example")
		s.expect("ann")
		s.expectDead(2)
		for range 2 { // the repetition corrects nobody else
			s.resend(id, "bagder")
			s.expect("bagder")
			s.expectDead(1)
		}
		s.repaired.Store(true)
		s.resendFailed()
		s.expect("bad-luck")
		s.expectDead(0)
		s.resend(id)
		s.expect("ann bad-luck")
	})
}

func TestUnrelatedAddressesSettleADeadLetterOnceTheyAreEnough(t *testing.T) {
	withResendScene(t, func(t *testing.T, s *resendScene) {
		id := s.submit(nil, "bad-one@a.example", "bad-two@a.example")
		s.settle()
		s.resend(id, "maria")
		s.expect("maria")
		s.expectDead(2)
		s.resend(id, "peter")
		s.expect("peter")
		s.expectDead(0)
	})
}

func TestCorrectionOfTheOriginalSettlesItsFailedCopy(t *testing.T) {
	withResendScene(t, func(t *testing.T, s *resendScene) {
		id := s.submit(nil, "bad@a.example")
		s.settle()
		copies := s.resendFailed()
		s.expect("")
		s.expectDead(1)
		s.resend(id, "maria")
		s.expect("maria")
		s.expectDead(0)
		s.repaired.Store(true)
		s.resendFailed()
		if done := s.resend(copies[0]); done.Oldest != id {
			t.Errorf("the family of the copy starts at %s, want %s", done.Oldest, id)
		}
		s.expect("")
	})
}

func TestConcurrentCorrectionsSendOneCopy(t *testing.T) {
	withResendScene(t, func(t *testing.T, s *resendScene) {
		id := s.submit(nil, "bad@a.example")
		s.settle()
		var read, commands sync.WaitGroup
		read.Add(2)
		bothHaveRead := func([]state.Record) (func(mail.Recipient) bool, error) {
			read.Done()
			read.Wait()
			return func(mail.Recipient) bool { return false }, nil
		}
		var refused atomic.Int32
		for range 2 {
			commands.Go(func() {
				_, err := s.Resend(t.Context(), queue.ResendRequest{ID: id, To: []mail.Address{address("maria@a.example")}, OptOuts: bothHaveRead, By: "op"})
				if errors.Is(err, queue.ErrNotResent) {
					refused.Add(1)
				}
			})
		}
		commands.Wait()
		s.expect("maria")
		if refused.Load() != 1 {
			t.Errorf("%d commands were refused, want 1", refused.Load())
		}
	})
}

func TestAddedAliasDoesNotReachAReplacedAddress(t *testing.T) {
	withResendScene(t, func(t *testing.T, s *resendScene) {
		s.route(alias(t, "team", `"ann@a.example, slow@a.example"`))
		id := s.submit(nil, "slow@a.example")
		s.settle()
		s.repaired.Store(true)
		s.edit(id, queue.RecipientEdit{
			Replace: []queue.Replacement{{Old: address("slow@a.example"), New: address("bob@a.example")}},
			Add:     []mail.Address{address("team@a.example")},
		})
		s.expect("ann bob")
	})
}

// Neither the DSNs of the bounce nor the recipients of the resend fit in one log entry.
func TestLargeListIsBouncedAndResent(t *testing.T) {
	testenv.SkipIfShort(t, "has 5,000 recipients")
	withResendScene(t, func(t *testing.T, s *resendScene) {
		const count = 5000
		domain := strings.Repeat("subdomain.", 19) + "example"
		provider := s.remote(domain)
		provider.ehlo = []string{"8BITMIME"} // the unbuffered pipe cannot take such long pipelined commands
		provider.reply = always("MAIL", "451 4.3.0 later")
		members := []string{"ann@a.example"}
		for n := range count {
			members = append(members, fmt.Sprintf("member%04d@%s", n, domain))
		}
		list := alias(t, "list", `""`)
		list.Redirect = &route.Redirect{Lookups: []route.Lookup{{Name: "members", Table: fixedMembers(members)}}}
		s.route(list)
		id := s.submit(nil, "list@a.example")
		s.expect("ann")
		if err := s.delivery.Bounce(t.Context(), id, nil, "op", ""); err != nil {
			t.Fatal(err)
		}
		s.waitEmpty()
		s.settle()
		s.expectDead(count)
		provider.change(func(r *remote) { r.reply = nil })
		annOptsOut := func([]state.Record) (func(mail.Recipient) bool, error) {
			return func(r mail.Recipient) bool { return r.Address.Local == "ann" }, nil
		}
		done, err := s.Resend(t.Context(), queue.ResendRequest{ID: id, OptOuts: annOptsOut, By: "op"})
		if err != nil || len(done.Copies) < 2 {
			t.Fatalf("Resend() queued %v, error %v; want several copies", done.Copies, err)
		}
		s.waitEmpty()
		s.expect("")
		s.expectDead(0)
		if receivers(provider) != strings.Join(members[1:], " ") {
			t.Errorf("the provider got %d recipients, want each of %d once", len(strings.Fields(receivers(provider))), count)
		}
	})
}

// fixedMembers is a lookup that returns the same addresses for every key.
type fixedMembers []string

func (m fixedMembers) Find(_ context.Context, keys ...string) ([]string, string, error) {
	return m, keys[0], nil
}
