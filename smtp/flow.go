package smtp

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/errutil"
	"quorumta/mail"
	"quorumta/telemetry/mailflow"
)

var (
	// routineRejection matches the replies for an unknown or malformed recipient, a full mailbox and an oversized message.
	routineRejection = regexp.MustCompile(`^\d+ [45]\.(1\.([1236]|10)|2\.[123]|3\.4) `)
	// greylistingPattern matches a reply or a rule name. Filters and policy services greylist too.
	greylistingPattern = regexp.MustCompile(`(?i)gr[ae]y.?list`)
)

// newFlowResult returns a successful inbound result for the mail flow statistics. t is nil if the client has not
// started a transaction.
func (s *session) newFlowResult(t *transaction, application mail.Application, sender string) mailflow.Result {
	started := time.Now()
	if t != nil {
		started = t.startedAt
	}
	return mailflow.Result{
		Inbound: true, Untrusted: !s.IsOwnClient(), Application: application.String(), Client: s.client.IP, Sender: mail.Fold(sender),
		Message: s.client.IP + sender + strconv.FormatInt(started.UnixNano(), 36),
	}
}

// recordFlowAcceptance adds an accepted message to Options.Flow. That outweighs any of its recipients that were refused.
func (s *session) recordFlowAcceptance(t *transaction) {
	if flow := s.server.o.Flow; flow != nil {
		flow.Add(s.newFlowResult(t, s.owner(t), t.originalSender.String()), time.Now())
	}
}

// recordFlowRejection adds a refusal to Options.Flow, unless it is an everyday event or has its own alert.
func (s *session) recordFlowRejection(r *Rejection) {
	flow := s.server.o.Flow
	if flow == nil || !s.isUnexpected(r) {
		return
	}
	application := r.Client.Owner()
	if name := cmp.Or(r.Assigned, r.App); name != "" {
		application = mail.NamedApplication(name)
	}
	x := s.newFlowResult(s.tx, application, r.From)
	if len(r.To) > 0 {
		x.To = mail.Address{Local: r.To[0]} // as the client wrote it
	}
	x.Failure = &mailflow.Failure{Reply: r.Reply, Local: isPolicyFailure(r), Source: r.Service}
	if r.Rule != "" && !x.Failure.Local {
		x.Failure.Source = "rule " + r.Rule
		if r.Stage == "data" { // the text can quote the message
			x.Failure.Reply = mailflow.ReplyCodes(r.Reply)
		}
	}
	flow.Add(x, time.Now())
}

// isUnexpected reports whether a refusal may be a sign that mail cannot be submitted. Logins, rate limits and an
// unavailable queue have their own alerts.
func (s *session) isUnexpected(r *Rejection) bool {
	switch {
	case r.Stage == "auth" || s.state.rejectedByLimit || routineRejection.MatchString(r.Reply):
		return false
	case isPolicyFailure(r):
		return true
	case r.From == "": // a health check gets this far too
		return r.Rule != "" && !s.IsOwnClient()
	case strings.HasPrefix(r.Reply, "4"):
		return r.Rule != "" && !greylistingPattern.MatchString(r.Rule+" "+r.Reply)
	}
	return true
}

// isPolicyFailure reports whether a client was deferred because a rule or filter could not decide.
func isPolicyFailure(r *Rejection) bool {
	return strings.HasSuffix(r.Reply, rejectPolicyFailed.reply().Message)
}

// failedService returns the filter, lookup or policy service whose failure has caused a refusal, or "".
func (s *session) failedService(r *Rejection) string {
	if id, ok := errutil.FailedDependency(s.state.failure); ok && isPolicyFailure(r) {
		return id.String()
	}
	return ""
}
