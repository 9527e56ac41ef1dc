// Package explain tells operators why a queued recipient is waiting, what happens next, and how its mail would
// be routed. It only reads the state of other packages and has none of its own.
package explain

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/delivery/failures"
	"quorumta/delivery/retry"
	"quorumta/delivery/site"
	"quorumta/delivery/suspension"
	"quorumta/mail"
	"quorumta/queue/state"
)

// Waiting explains why a queued recipient has not been delivered and what happens next, as seen by the leader
// of the message's shard.
type Waiting struct {
	Recipient uint32 `json:"Recipient"`
	// Rule and Step identify the retry rule that deferred the recipient. Both are "" before the first failure,
	// and Rule is also "" if no rule matches. Expires is when a failure becomes permanent or the DELIVERBY
	// deadline returns the message (RFC 2852); it is zero if neither is known.
	Rule    string    `json:"Rule"`
	Step    string    `json:"Step"`
	Expires time.Time `json:"Expires"`
	// Warns is when the sender gets the next delay warning, or zero for never.
	Warns time.Time `json:"Warns"`
	// For is one of the constants below. Until is the end of the wait, if known, and Reason gives details.
	For    string    `json:"For"`
	Until  time.Time `json:"Until"`
	Reason string    `json:"Why"`
	// IsPause is set if the suspension that it waits for is a team's pause.
	IsPause bool `json:"Pause,omitempty"`
}

// What a recipient waits for.
const (
	ForRelease    = "release"    // the message is held, or was restored from a backup
	ForSuspension = "order"      // an operator or adaptive throttling has suspended delivery
	ForReply      = "answer"     // a delivery attempt is in progress
	ForRouting    = "routing"    // routing is in progress
	ForSite       = "site"       // the destination is backing off or being probed
	ForTurn       = "connection" // other mail is ahead, or the destination's limit is reached
	ForHost       = "host"       // the host is known to be failing
	ForTime       = "time"       // the next attempt under the retry rule
	ForDate       = "date"       // the sender requested future release (RFC 4865)
	ForKey        = "key"        // the node lacks the message's encryption key
	ForSweep      = "sweep"      // the next scan for due messages
)

// Case is a queued message together with the node's delivery state for it.
type Case struct {
	Message *state.Message
	// Now is the shard's time.
	Now time.Time
	// Jobs are the recipients queued for a destination or being delivered. Routing is set if others are being
	// routed.
	Jobs    []Job
	Routing bool
	// LacksKey is set if the node cannot decrypt the message.
	LacksKey bool
	// Refused holds the recipients that are retried ahead of their schedule. The value is set if the circuit breaker
	// of their next hop is open.
	Refused map[uint32]bool
	// ParkedAt is the suspended destination that the message is waiting for, or nil.
	ParkedAt    *site.Site
	Suspensions *suspension.Watcher
	Failures    *failures.Table
	// Plan returns the retry plan for the last failure of recipient n. Warnings is the default schedule of
	// delay warnings.
	Plan     func(n uint32) retry.Plan
	Warnings retry.Warnings
	// LookupSuspension returns the suspension stored under key.
	LookupSuspension func(key string) Suspension
}

// Job is a group of recipients queued for the same destination.
type Job struct {
	Recipients []uint32
	Site       *site.Site
	// Delegated, unless empty, is the failure for which other nodes are asked to deliver the job.
	Delegated string
}

// Suspension describes a suspension: its stored value, author, reason and expiry.
type Suspension struct {
	Value, By, Reason string
	Until             time.Time
}

// Waiting returns an explanation for each recipient that is still queued.
func (c *Case) Waiting() (all []Waiting) {
	jobs := slices.Repeat([]int{-1}, len(c.Message.Recipients))
	for i, j := range slices.Backward(c.Jobs) {
		for _, n := range j.Recipients {
			if int(n) < len(jobs) { // the message may have been expanded since it was read
				jobs[n] = i
			}
		}
	}
	for i := range c.Message.Recipients {
		if c.Message.Recipients[i].Phase.IsQueued() {
			all = append(all, c.explainRecipient(uint32(i), jobs[i]))
		}
	}
	return all
}

// explainRecipient determines why recipient n is waiting. job is its index in c.Jobs, or -1.
func (c *Case) explainRecipient(n uint32, job int) Waiting {
	w := Waiting{Recipient: n}
	r := &c.Message.Recipients[n]
	c.addRetryPlan(&w, r)
	c.addDeliverBy(&w)
	switch now := c.Now; {
	case c.LacksKey:
		w.For = ForKey
		w.Reason = c.Message.Accepted.Encryption.Key.String()
	case r.Phase == state.Held:
		w.For = ForRelease
		w.Reason = c.Message.RecipientHoldReason(n)
	case c.Message.Held:
		w.For = ForRelease
		w.Reason = "held: " + c.Message.HoldReason
	case c.Message.Suspended:
		w.For = ForRelease
		w.Reason = "restored from a backup"
	case r.Phase == state.InFlight:
		w.For = ForReply
	case c.explainSuspension(&w, job): // the call has filled in w
	case job >= 0 && c.Jobs[job].Delegated != "":
		w.For = ForTurn
		w.Reason = "another node is trying it, after this failure on the shard's leader: " + c.Jobs[job].Delegated
	case job >= 0:
		c.explainDestination(&w, c.Jobs[job].Site)
	case r.FirstFailed.IsZero() && r.Due.After(now) && r.Due.Equal(c.Message.Accepted.Due):
		w.For = ForDate
		w.Until = r.Due
	case r.Due.After(now) && c.Refused[n]:
		w.For = ForHost
		w.Reason = "circuit breaker open: the next hop refuses our mail, and delivery resumes when it recovers"
	case r.Due.After(now):
		w.For = ForTime
		w.Until = r.Due
		if _, early := c.Refused[n]; early {
			w.Reason = "it is retried earlier to find out whether the next hop still fails"
		}
		c.explainFailingHost(&w, r)
	case c.Routing:
		w.For = ForRouting
	default:
		w.For = ForSweep
	}
	return w
}

// explainSuspension fills in w and returns true if a suspension blocks the recipient. job is its index in
// c.Jobs, or -1.
func (c *Case) explainSuspension(w *Waiting, job int) bool {
	var s suspension.Site
	switch {
	case job >= 0:
		s = c.Jobs[job].Site
	case c.ParkedAt != nil:
		s = c.ParkedAt
	}
	key := c.Suspensions.SuspendedBy(c.Message, w.Recipient, s)
	if key == "" {
		return false
	}
	o := c.LookupSuspension(key)
	w.For = ForSuspension
	w.IsPause = suspension.IsPause(key)
	w.Until = o.Until
	w.Reason = o.Describe(key)
	return true
}

// Describe describes the suspension stored under key: what is suspended, by whom and why.
func (o Suspension) Describe(key string) string {
	if subject, name, ok := suspension.ParseKey(key); ok {
		verb := "suspended"
		if suspension.IsPause(key) {
			verb = "paused"
		}
		return strings.TrimSuffix(fmt.Sprintf("%s %s is %s by %s: %s", subject, name, verb, o.By, o.Reason), ": ")
	}
	var l suspension.Throttle
	if strings.HasPrefix(key, suspension.ThrottlePrefix) && json.Unmarshal([]byte(o.Value), &l) == nil {
		return fmt.Sprintf("rule %s suspended the site after the reply %s", l.Rule, l.Reply)
	}
	return key
}

// addRetryPlan fills in the retry rule, expiry and next delay warning of a recipient that has failed before.
func (c *Case) addRetryPlan(w *Waiting, r *state.Recipient) {
	if r.FirstFailed.IsZero() {
		return
	}
	plan := c.Plan(w.Recipient)
	w.Rule = plan.Rule
	if !c.Message.Accepted.Journal { // a journal report never expires
		w.Expires = plan.Until
	}
	if plan.Step < len(plan.Steps) {
		w.Step = plan.Steps[plan.Step].String()
	}
	warnings := c.Warnings
	if plan.Warnings != nil {
		warnings = plan.Warnings
	}
	if at, ok := warnings.Next(c.Message.ReleaseTime(), r.WarningCount); ok && at.Before(plan.Until) {
		w.Warns = at
	}
}

// addDeliverBy moves the expiry or the delay warning forward to the sender's DELIVERBY deadline, if that is
// earlier (RFC 2852).
func (c *Case) addDeliverBy(w *Waiting) {
	by := c.Message.Accepted.Envelope.DeliverBy
	earliest := &w.Warns
	if by.Return {
		earliest = &w.Expires
	}
	if !by.IsZero() && !by.HasPassed(c.Now) && (earliest.IsZero() || by.At.Before(*earliest)) {
		*earliest = by.At
	}
}

// explainDestination fills in why a job queued for destination s is waiting.
func (c *Case) explainDestination(w *Waiting, s *site.Site) {
	if until, reason, ok := s.Backoff(); ok {
		w.For = ForSite
		w.Until = until
		w.Reason = FormatFailure(reason.Host, reason.Reply)
		return
	}
	if reason, ok := s.Failing(); ok {
		w.For = ForSite
		w.Reason = "a connection attempt is in progress; last error: " + FormatFailure(reason.Host, reason.Reply)
		return
	}
	w.For = ForTurn
	w.Reason = "other mail is ahead of it, or the connection limit has been reached"
	for _, u := range s.Status().Used {
		if u.Wait > 0 || u.NoShare {
			w.Reason = "the rate limit of the site rule " + u.Rule.Name + " has been reached"
		}
	}
}

// explainFailingHost updates w if the recipient's last host is known to be failing.
func (c *Case) explainFailingHost(w *Waiting, r *state.Recipient) {
	if retry.ClassOf(r.Error) != retry.Host {
		return
	}
	f, address, ok := c.Failures.FindByReply(r.Host, r.ReplyWithRemark())
	if !ok {
		return
	}
	w.For = ForHost
	w.Reason = fmt.Sprintf("%s has been failing since %s, most recently on node %s: %s",
		address, f.First.UTC().Format(time.RFC3339), f.Node, f.Reply.Describe())
}

// FormatFailure formats a host with its reply, or with the local error text if it did not reply.
func FormatFailure(host string, r mail.Reply) string { return host + ": " + r.Describe() }
