package delivery

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/failures"
	"quorumta/delivery/retry"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue/event"
)

// refusedConnections returns the number of connections that r has refused.
func (r *remote) refusedConnections() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.refused
}

// New mail does not connect to a host that is known to be down. One message probes it when a retry is due, and
// on success all waiting mail is delivered at once.
func TestMailWaitsForABadHost(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) { o.Rules.Retry = every(t, 2*time.Hour, 96*time.Hour) })
		dead := h.remote("dead.example")
		dead.refuse = true
		first := h.submit(nil, "first@dead.example")
		time.Sleep(30 * time.Minute)
		before := dead.refusedConnections()
		var ids []mail.MessageID
		for i := range 50 {
			ids = append(ids, h.submit(nil, fmt.Sprint(i, "@dead.example")))
		}
		time.Sleep(time.Hour)
		if n := dead.refusedConnections(); n != before {
			t.Errorf("%d connections to a host that is known to be down, want 0", n-before)
		}
		if story := h.history(ids[7]); !strings.HasSuffix(story, "accepted deferred[0] 0") {
			t.Errorf("history = %q, want one deferral without an attempt", story)
		}
		dead.change(func(r *remote) { r.refuse = false })
		start := time.Now()
		h.waitEmpty()
		if elapsed := time.Since(start); elapsed > 31*time.Minute || len(dead.got()) != 51 {
			t.Errorf("delivered %d messages after %v, want 51 within 31 minutes", len(dead.got()), elapsed)
		}
		if story := h.history(first); strings.Count(story, "deferred[0]") != 1 {
			t.Errorf("history = %q, want exactly one deferral", story)
		}
	})
}

// When any node finds that a host has recovered, this node retries the mail for that host at once, but not
// mail for other hosts.
func TestRecoveryReportRetriesOnlyThatHost(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		tracker := failures.New(failures.Options{Name: "n1"})
		h := open(t, func(o *Options) {
			o.Rules.Retry = every(t, 2*time.Hour, 96*time.Hour)
			o.Failures = tracker
		})
		back, down := h.remote("back.example"), h.remote("away.example")
		back.refuse, down.refuse = true, true
		h.submit(nil, "1@back.example", "1@away.example")
		h.submit(nil, "2@back.example")
		time.Sleep(10 * time.Minute)
		back.change(func(r *remote) { r.refuse = false })
		down.change(func(r *remote) { r.refuse = false })
		if len(back.got()) != 0 {
			t.Fatal("mail was delivered before the recovery was reported")
		}
		now := time.Now()
		reportRecovery(t, tracker, "back.example")
		h.waitFor("the mail is there", func() bool { return len(back.got()) == 2 })
		if elapsed := time.Since(now); elapsed > time.Minute {
			t.Errorf("delivery took %v, want at most a minute", elapsed)
		}
		time.Sleep(time.Hour)
		if len(down.got()) != 0 {
			t.Error("mail for another host was retried too")
		}
	})
}

// reportRecovery simulates a report from node n2 that a host has recovered.
func reportRecovery(t *testing.T, tracker *failures.Table, host string) {
	t.Helper()
	key := failures.HostKey(host, "192.0.2.1:25")
	gone := failures.Entry{Key: key, Recovered: true, RelatedKeys: []failures.Key{key}, Last: time.Now(), Node: "n2"}
	if _, err := tracker.HandleBatch(t.Context(), failures.Batch{Entries: []failures.Entry{gone}}); err != nil {
		t.Fatal(err)
	}
}

// Another node's recovery report ends this node's own backoff for the host.
func TestRecoveryReportEndsBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := failures.New(failures.Options{Name: "n1"})
		h := open(t, func(o *Options) {
			o.Rules.Retry = every(t, 2*time.Hour, 96*time.Hour)
			o.Failures = tracker
		})
		back := h.remote("back.example")
		back.refuse = true
		const many = 20 // some are deferred, and the rest wait for a connection
		for i := range many {
			h.submit(nil, fmt.Sprint(i, "@back.example"))
		}
		time.Sleep(11 * time.Minute)
		back.change(func(r *remote) { r.refuse = false })
		now := time.Now()
		reportRecovery(t, tracker, "back.example")
		h.waitFor("the mail is there", func() bool { return len(back.got()) == many })
		if elapsed := time.Since(now); elapsed > 10*time.Second {
			t.Errorf("delivery took %v, want at most 10s", elapsed)
		}
	})
}

// Mail for a host that has been down beyond the rule's cutoff fails at once, except for one probe per
// interval. With TryAfterCutoff, each message is tried once.
func TestMailFailsAtOnceAfterHostCutoff(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for _, each := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			h := open(t, func(o *Options) {
				o.Rules.Retry = ruled(t, retry.Options{TryAfterCutoff: each}, retry.Step{Letter: 'F', Cutoff: time.Hour, Interval: 30 * time.Minute, Factor: 1})
			})
			dead := h.remote("dead.example")
			h.remote("sender.example")
			dead.refuse = true
			h.submit(nil, "first@dead.example")
			h.waitEmpty() // it has expired
			time.Sleep(time.Minute)
			before := dead.refusedConnections()
			for i := range 10 {
				id := h.submit(nil, fmt.Sprint(i, "@dead.example"))
				h.waitFor("it has ended", func() bool { return strings.Contains(h.history(id), "expired[0]") })
			}
			if n := dead.refusedConnections() - before; n > 0 && !each || n < 10 && each {
				t.Errorf("%d connections with TryAfterCutoff = %v; want one per message if set, and otherwise none", n, each)
			}
			time.Sleep(30 * time.Minute)
			dead.change(func(r *remote) { r.refuse = false })
			h.submit(nil, "probe@dead.example")
			h.submit(nil, "next@dead.example")
			h.waitFor("both are there", func() bool { return len(dead.got()) == 2 })
		})
	}
}

// The retry time is tracked per address across messages. Each new message is tried once, and a success resets
// the time.
func TestRetryTimeIsTrackedPerAddress(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) { o.Rules.Retry = every(t, 20*time.Minute, time.Hour) })
		a := h.remote("a.example")
		h.remote("sender.example")
		full := true
		a.reply = func(line string) string {
			if full && strings.HasPrefix(line, "RCPT TO:<full") {
				return "452 4.2.2 full"
			}
			return ""
		}
		h.submit(nil, "full@a.example")
		h.waitEmpty()
		id := h.submit(nil, "full@a.example", "other@a.example")
		h.waitEmpty()
		if story := h.history(id); !strings.Contains(story, "claimed[0 1]") || !strings.Contains(story, "delivered[1]") ||
			!strings.Contains(story, "expired[0] 452") || strings.Contains(story, "deferred") {
			t.Errorf("history = %q, want recipient 0 expired at its first attempt and 1 delivered", story)
		}
		a.change(func(*remote) { full = false })
		h.submit(nil, "full@a.example")
		h.waitEmpty()
		a.change(func(*remote) { full = true })
		id = h.submit(nil, "full@a.example")
		time.Sleep(time.Minute)
		if story := h.history(id); !strings.HasSuffix(story, "deferred[0] 452") {
			t.Errorf("history = %s, want a deferral because the success reset the retry time", story)
		}
	})
}

// A message that reaches its own cutoff gets a last attempt, even if its host is known to be down and no retry
// is due.
func TestExpiringMessageGetsLastAttempt(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		tracker := failures.New(failures.Options{Name: "n1"})
		h := open(t, func(o *Options) {
			o.Rules.Retry = every(t, time.Hour, 2*time.Hour)
			o.Failures = tracker
		})
		a := h.remote("a.example")
		reply := "451 4.3.0 later"
		a.reply = func(line string) string {
			if strings.HasPrefix(line, "MAIL") {
				return reply
			}
			return ""
		}
		id := h.submit(nil, "1@a.example") // starts the message's retry time
		time.Sleep(90 * time.Minute)
		key := failures.HostKey("a.example", "192.0.2.1:25")
		tracker.RecordFailure("", key, event.ErrorRefused, mail.Reply{Text: "connection refused"})
		tracker.SetNextRetry([]failures.Key{key}, time.Now().Add(10*time.Hour), false)
		time.Sleep(20 * time.Minute)
		a.change(func(*remote) { reply = "" })
		other := h.submit(nil, "2@a.example")
		h.waitFor("the first has ended", func() bool { return strings.HasSuffix(h.history(id), "delivered[0]") })
		if story := h.history(other); !strings.HasPrefix(story, "accepted deferred[0] 0 ") {
			t.Errorf("history = %s, want a deferral because the host is known to be down", story)
		}
	})
}

// A second recovery report also triggers a prompt retry, even though the probe after the first one failed.
func TestRepeatedRecoveryReportTriggersRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := failures.New(failures.Options{Name: "n1"})
		h := open(t, func(o *Options) {
			o.Rules.Retry = every(t, 2*time.Hour, 96*time.Hour)
			o.Failures = tracker
		})
		back := h.remote("back.example")
		back.refuse = true
		const many = 20
		for i := range many {
			h.submit(nil, fmt.Sprint(i, "@back.example"))
		}
		time.Sleep(11 * time.Minute)
		reportRecovery(t, tracker, "back.example") // n2 reached the host, but this node cannot
		time.Sleep(10 * time.Second)
		back.change(func(r *remote) { r.refuse = false })
		reportRecovery(t, tracker, "back.example")
		now := time.Now()
		h.waitFor("most of the mail is there", func() bool { return len(back.got()) >= many-8 })
		if elapsed := time.Since(now); elapsed > time.Minute {
			t.Errorf("delivery took %v, want at most a minute", elapsed)
		}
	})
}
