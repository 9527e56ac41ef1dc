package smtp

import (
	"cmp"
	"time"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
)

// ActivityObserver is told what applications do. Its methods are called concurrently and must not block.
type ActivityObserver interface {
	// LoggedIn reports that a client has given the right password for a user name.
	LoggedIn(user string)
	// Accepted reports a message that has exceeded no rate limit. viaAPI means that it came with an API key.
	Accepted(application mail.Application, client event.Client, viaAPI bool)
	// Limited reports that a message or recipient has exceeded the named rate limit. reply is zero unless it
	// was refused. retryAt is when the mail will fit, or zero if that is unknown.
	Limited(application mail.Application, client event.Client, rate string, reply mail.Reply, retryAt time.Time)
}

// isObserved reports whether Activity is told about a transaction. Unknown clients must not be able to raise alerts.
func (s *session) isObserved(t *transaction, application mail.Application) bool {
	expected := t.policy.ExpectedApplications
	return t.policy.Clients == nil || s.IsOwnClient() || expected[application.String()] > 0 || expected[s.client.Owner().String()] > 0
}

// reportLimited reports d to Options.Activity if a rate limit made it, and marks the transaction as limited. It also
// records whether the limit rejected the mail, and tells the HTTP API so.
// assigned is the application that the same stage has named, if any.
func (s *session) reportLimited(d *policy.Decision, assigned string) {
	s.state.rejectedByLimit = d.RateLimited && (d.Verdict == policy.Reject || d.Verdict == policy.Defer)
	if api := s.state.app; api != nil && api.OnLimited != nil && s.state.rejectedByLimit {
		api.OnLimited(d.RetryAt)
	}
	if !d.RateLimited || s.tx == nil || s.server.o.Activity == nil {
		return
	}
	s.tx.limited = true
	application := s.owner(s.tx)
	if name := cmp.Or(s.tx.application, assigned); name != "" {
		application = mail.NamedApplication(name)
	}
	if !s.isObserved(s.tx, application) {
		return
	}
	var reply mail.Reply
	if d.Verdict != policy.Hold && d.Verdict != policy.Discard {
		reply = d.Reply
	}
	s.server.o.Activity.Limited(application, s.client, d.Rule, reply, d.RetryAt)
}

// reportAccepted reports a finished transaction if its message was accepted. Activity gets only those within the
// rate limits.
func (s *session) reportAccepted(t *transaction) {
	if !t.accepted {
		return
	}
	s.recordFlowAcceptance(t)
	if to := t.recorded.givenRecipients; len(to) > 0 && s.server.o.OnAccepted != nil {
		s.server.o.OnAccepted(s.client, t.originalSender, to[0])
	}
	if !t.limited && s.server.o.Activity != nil && s.isObserved(t, s.owner(t)) {
		s.server.o.Activity.Accepted(s.owner(t), s.client, s.state.app != nil)
	}
}
