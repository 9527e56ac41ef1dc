package delivery

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/queue/intake"
)

// rateLimit is a next hop's limit on the messages in any interval of one period.
type rateLimit struct {
	messages int
	period   time.Duration
	// accepted and refused are guarded by the mutex of the remote.
	accepted []time.Time
	refused  int
}

// apply makes r take 90 ms for each message, and limit the commands that start with prefix.
func (l *rateLimit) apply(r *remote, prefix string) {
	r.reply = func(line string) string {
		if line == "." {
			time.Sleep(90 * time.Millisecond)
		}
		if !strings.HasPrefix(line, prefix) {
			return ""
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if n := len(l.accepted); n >= l.messages && time.Since(l.accepted[n-l.messages]) < l.period {
			l.refused++
			return "454 4.7.0 Throttling failure: Maximum sending rate exceeded"
		}
		l.accepted = append(l.accepted, time.Now())
		return ""
	}
}

// A backlog is delivered about as fast as a rate limit allows, and with few refusals.
func TestRateLimitIsLearned(t *testing.T) {
	for _, c := range []struct {
		configured bool
		prefix     string
		limit      rateLimit
		backlog    int
	}{
		{true, ".", rateLimit{messages: 14, period: time.Second}, 400},
		{true, "MAIL", rateLimit{messages: 4, period: time.Second}, 160},
		{true, ".", rateLimit{messages: 50, period: 10 * time.Second}, 300},
		{true, ".", rateLimit{messages: 60, period: time.Minute}, 240},
		{false, "MAIL", rateLimit{messages: 60, period: time.Minute}, 240},
	} {
		t.Run(fmt.Sprintf("%d per %s at %s, configured %t", c.limit.messages, c.limit.period, c.prefix, c.configured), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, nil)
				hop := h.remote("a.example")
				if c.configured {
					hop, _ = h.twoHosts()
				}
				c.limit.apply(hop, c.prefix)
				start := time.Now()
				for i := range c.backlog {
					h.submit(nil, fmt.Sprint(i, "@a.example"))
				}
				h.waitEmpty()
				hop.change(func(*remote) {
					took := c.limit.accepted[c.backlog-1].Sub(start)
					limit := c.limit.period * time.Duration(c.backlog) / time.Duration(c.limit.messages)
					if c.limit.period >= time.Minute { // the last batch need not wait for the end of its period
						limit -= c.limit.period
					}
					t.Logf("%s for a limit of %s, %d refusals, %d connections", took, limit, c.limit.refused, hop.connections)
					if took > limit*115/100 || c.limit.refused > c.backlog/3 {
						t.Errorf("want at most 15%% over the limit, and %d refusals", c.backlog/3)
					}
				})
			})
		})
	}
}

// A rate limit that only one sender meets does not hold up other mail, in the first period or later.
func TestLearnedRateLimitSparesOtherSenders(t *testing.T) {
	for _, after := range []time.Duration{20 * time.Second, 90 * time.Second} {
		t.Run(after.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, nil)
				hop, _ := h.twoHosts()
				limit := rateLimit{messages: 20, period: time.Minute}
				limit.apply(hop, "MAIL FROM:<sender@")
				for i := range 80 {
					h.submit(nil, fmt.Sprint(i, "@a.example"))
				}
				time.Sleep(after)
				before := len(hop.got())
				for i := range 20 {
					h.submit(func(s *intake.Submission) { s.Envelope.From = address("other@sender.example") }, fmt.Sprint(i, "@a.example"))
				}
				time.Sleep(3 * time.Second)
				if n := len(hop.got()) - before; n != 20 {
					t.Errorf("%d messages arrived within 3s, want the 20 of the other sender", n)
				}
				h.waitEmpty()
			})
		})
	}
}

// The last recipients of a greylisted burst do not fall back to the retry rules if they are released too early.
func TestLateGreylistedRecipientsAreRetriedEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		hop, second := h.twoHosts()
		second.refuse = true
		firstSeen := map[string]time.Time{}
		hop.reply = func(line string) string {
			hop.mu.Lock()
			defer hop.mu.Unlock()
			if _, known := firstSeen[line]; !known {
				firstSeen[line] = time.Now()
			}
			if strings.HasPrefix(line, "RCPT") && time.Since(firstSeen[line]) < time.Minute {
				return "450 4.2.0 Greylisted, try again later"
			}
			return ""
		}
		for i := range 50 {
			if i == 48 {
				time.Sleep(20 * time.Second)
			}
			h.submit(nil, fmt.Sprint(i, "@a.example"))
		}
		time.Sleep(2 * time.Minute)
		if n := len(hop.got()); n != 50 {
			t.Errorf("%d messages arrived, want 50", n)
		}
	})
}
