package smtp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/internal/tracing"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/mail/parts"
	"quorumta/policy"
	"quorumta/policy/filter"
	"quorumta/smtp/rules"
	"quorumta/smtp/wire"
)

// Stage names, as they appear in logs.
const (
	stageConnect = "connect"
	stageMail    = "mail"
	stageRcpt    = "rcpt"
	stageContent = "content"
	stageFilters = "filters"
	stageJournal = "journal"
)

// rejection is an SMTP reply that rejects or defers mail, with the reason label for metrics.
type rejection struct {
	*gosmtp.SMTPError
	reason string
}

// Unwrap returns the SMTP reply.
func (r *rejection) Unwrap() error { return r.SMTPError }

// runStage runs a policy stage, records its verdict and applies its delay. The rejection is nil only if the
// mail may proceed.
func (s *session) runStage(name string, stage Stage, m *StageInput) (Decision, *rejection) {
	t := s.tx
	ctx := s.tracedContext()
	if t.trace != nil {
		ctx = t.trace.ctx
	}
	if t.policy.Explain != nil {
		m.explain = func(x rules.Step) { t.policy.Explain(name, x) }
	}
	start := time.Now()
	d, span, err := s.decideTraced(ctx, name, stage, m)
	if err == nil {
		conditional := d.IfAccepted
		if name == stageRcpt { // a recipient that no rule accepts is rejected
			conditional = d.IfRejected
		}
		if d.Verdict == "" && conditional.Verdict != "" {
			d.Decision = conditional
		}
		err = normalizeDecision(name, &d.Decision)
	}
	if changing := t.policy.Sources.TablesChangedSince; err == nil && d.Reply.Code/100 == 5 && changing != nil && changing(start) {
		// An address that was just added to a table must not be rejected permanently.
		d.Verdict = policy.Defer
		d.Reply = mail.Reply{Code: 451, Enhanced: "4.3.0", Text: "a table is being updated, try again later: " + d.Reply.Text}
	}
	endStageSpan(span, &d, s.redactError(err))
	if err != nil {
		return Decision{}, s.stageFailure(name, err)
	}
	s.server.metrics.countVerdict(ctx, name, d.Verdict)
	s.classifyMail(name, m.Input, &d)
	s.countLimitedLogin(ctx, &d.Decision)
	s.reportLimited(&d.Decision, d.assignedName())
	s.logRuleEntries(ctx, name, d.LogEntries)
	s.delay(ctx, d.Delay)
	switch d.Verdict {
	case "", policy.Accept, policy.Discard, policy.Hold:
		return d, nil
	}
	to := m.Input.Rcpt.String()
	if m.upload != nil {
		to = formatRecipients(m.Envelope.Recipients)
	}
	s.state.rejectedApplication = d.assignedName()
	return Decision{}, s.rejectByRule(name, &d.Decision, to)
}

// rejectByRule logs a rule's reject or defer decision and converts it to a rejection.
func (s *session) rejectByRule(name string, d *policy.Decision, to string) *rejection {
	s.state.rejectedBy = d.Rule
	s.server.o.Log.InfoContext(s.conn.Context(), "refused", "stage", name, "client", s.client.IP, "helo", s.client.Helo,
		"from", s.tx.envelope.From.String(), "to", to, "rule", d.Rule, "reply", s.redactSubject(d.Reply.String()))
	if d.RateLimited {
		return &rejection{toSMTPError(d.Reply), "rate"}
	}
	return &rejection{toSMTPError(d.Reply), "policy"}
}

// logRuleEntries logs the messages of rules, the reasons why rules were skipped, and the verdicts of trial rules.
func (s *session) logRuleEntries(ctx context.Context, name string, logEntries []rules.LogEntry) {
	for _, n := range logEntries {
		if n.Text != "" {
			level := slog.LevelInfo
			if n.Warn {
				level = slog.LevelWarn
			}
			s.server.o.Log.Log(ctx, level, "rule logged a message", "stage", name, "rule", n.Rule, "client", s.client.IP, "helo", s.client.Helo,
				"from", s.tx.envelope.From.String(), "text", s.redactSubject(n.Text))
			continue
		}
		if n.Err != nil {
			level, _ := logLevelFor(n.Err, slog.LevelWarn)
			s.server.o.Log.Log(ctx, level, "rule skipped", "stage", name, "rule", n.Rule, "client", s.client.IP, "error", s.redactError(n.Err))
			continue
		}
		s.server.o.Log.InfoContext(ctx, "trial rule matched", "stage", name, "rule", n.Rule, "client", s.client.IP,
			"from", s.tx.envelope.From.String(), "verdict", string(n.DryRunDecision.Verdict), "reply", s.redactSubject(n.DryRunDecision.Reply.String()))
	}
}

// delay waits before the reply. The total delay of a transaction is capped at rules.MaxDelay, so that the
// client does not time out.
func (s *session) delay(ctx context.Context, limit time.Duration) {
	limit = min(limit, rules.MaxDelay-s.tx.totalDelay)
	if limit <= 0 || s.server.skipsDelays {
		return
	}
	s.tx.totalDelay += limit
	defer tracing.RecordWait(ctx, "policy.delay", time.Now())
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// decideWithTimeout calls stage.Decide with the StageTimeout timeout. Built-in rules and replays run without it:
// rules block only on lookups, which have their own timeouts.
func (s *session) decideWithTimeout(ctx context.Context, stage Stage, m *StageInput) (Decision, error) {
	switch stage.(type) {
	case Rules, ContentRules:
		return stage.Decide(ctx, m)
	}
	if s.state.replayed {
		return stage.Decide(ctx, m)
	}
	ctx, cancel := context.WithTimeout(ctx, s.tx.policy.StageTimeout)
	defer cancel()
	return stage.Decide(ctx, m)
}

// normalizeDecision validates a verdict and fills in its default reply. A rejection must have a 4xx or 5xx
// reply, or the client would believe that its message was accepted.
func normalizeDecision(name string, d *policy.Decision) error {
	if d.Verdict == "" && name == stageRcpt { // relaying is denied by default
		*d = policy.Decision{Verdict: policy.Reject, Reply: mail.RelayingDenied()}
	}
	switch d.Verdict {
	case "", policy.Accept, policy.Discard, policy.Hold:
		return nil
	case policy.Reject, policy.Defer: // the reply is checked below
	default:
		return fmt.Errorf("rule %s: %q is not a valid verdict", d.Rule, d.Verdict)
	}
	if d.Reply == (mail.Reply{}) {
		d.Reply = d.Verdict.Reply()
	}
	if class := d.Reply.Code / 100; class != 4 && class != 5 {
		return fmt.Errorf("rule %s: the reply %q must have a 4xx or 5xx code", d.Rule, d.Reply)
	}
	return nil
}

// stageFailure converts the error of a stage to a rejection. Most errors are ours and yield a 4xx reply. An
// oversized header, unparsable content and a message too large for a filter are permanent.
func (s *session) stageFailure(name string, err error) *rejection {
	s.state.failure = err
	switch {
	case errors.Is(err, header.ErrTooLong):
		return &rejection{rejectLongHeader.reply(), "content"}
	case errors.Is(err, parts.ErrMalformed):
		return &rejection{malformedReply(err), "content"}
	case s.tx.trace != nil && context.Cause(s.tx.trace.ctx) == wire.ErrClientGone:
		return &rejection{rejectPolicyFailed.reply(), "cut_off"}
	case errors.Is(err, filter.ErrCannotScan): // a retry would be just as large
		s.server.o.Log.Warn("message rejected because a filter cannot process it", "client", s.client.IP, "from", s.tx.envelope.From.String(), "error", err)
		return &rejection{rejectTooLargeToFilter.reply(), "content"}
	}
	level, advice := logLevelFor(err, slog.LevelError)
	s.server.o.Log.Log(s.conn.Context(), level, "policy failed"+advice, "stage", name, "client", s.client.IP,
		"from", s.tx.envelope.From.String(), "error", s.redactError(err))
	return s.deferForError(err)
}

// malformedReply returns the reply to content that cannot be parsed, with the limit that it exceeds.
func malformedReply(err error) *gosmtp.SMTPError {
	reply := *rejectMalformed.reply()
	var cause interface{ Reason() string }
	if errors.As(err, &cause) {
		reply.Message += ": " + cause.Reason()
	}
	return &reply
}

// deferForError passes a policy error to Options.OnPolicyError, and returns the temporary rejection for it.
func (s *session) deferForError(err error) *rejection {
	if report := s.server.o.OnPolicyError; report != nil && !s.state.replayed {
		report(err)
	}
	return &rejection{rejectPolicyFailed.reply(), "policy_error"}
}

// logLevelFor returns the log level and operator advice for a rule error. An unresponsive service causes an
// occasional warning with advice, not one per deferred message.
func logLevelFor(err error, defaultLevel slog.Level) (level slog.Level, advice string) {
	unavailableErr, ok := errors.AsType[*policy.UnavailableError](err)
	if !ok {
		return defaultLevel, ""
	}
	level = unavailableErr.Level()
	if level == slog.LevelWarn {
		advice = ": mail is being deferred. Check that the service the rule queries is reachable, or set on_error: skip on the rule"
	}
	return level, advice
}

// runRcptStage runs the rcpt stage for a recipient. It returns the decision, or the SMTP reply as an error if
// the recipient is rejected.
func (s *session) runRcptStage(input *policy.Input) (Decision, error) {
	stage := s.tx.policy.Rcpt
	if stage == nil {
		stage = Rules(nil)
	}
	d, rejected := s.runStage(stageRcpt, stage, &StageInput{Input: input, Envelope: &s.tx.envelope})
	if rejected != nil {
		s.server.metrics.countRejection(s.conn.Context(), rejected.reason)
		return d, rejected.SMTPError
	}
	if s.state.connectDecision.Verdict == policy.Discard {
		d.Decision = s.state.connectDecision
	} else if s.tx.overLimit.Verdict == policy.Discard {
		d.Decision = s.tx.overLimit
	}
	return d, nil
}
