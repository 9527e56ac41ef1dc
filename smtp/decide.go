package smtp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/internal/policy"
	"quorumta/internal/policy/filter"
	"quorumta/mail"
	fields "quorumta/mail/header"
	"quorumta/mail/parts"
	"quorumta/smtp/rules"
	"quorumta/smtp/wire"
)

// What stages are called in logs, by the moment at which they are asked.
const (
	stageConnect = "connect"
	stageRcpt    = "rcpt"
	stageContent = "content"
	stageFilters = "filters"
	stageJournal = "journal"
)

// refusedBy is what a client is told by a stage, and what that is counted as.
type refusedBy struct {
	*gosmtp.SMTPError
	reason string
}

// Unwrap gives the reply.
func (r *refusedBy) Unwrap() error { return r.SMTPError }

// runStage has a stage decide. Where it does not take the mail there is a refusal; nil is
// the only yes.
func (s *session) runStage(name string, stage Stage, m *Mail) (Decision, *refusedBy) {
	t, ctx := s.tx, s.conn.Context()
	if t.trace != nil {
		ctx = t.trace.ctx
	}
	if t.policy.Explain != nil {
		m.told = func(x rules.Step) { t.policy.Explain(name, x) }
	}
	began, asked := s.server.o.Now(), time.Now()
	d, err := s.within(ctx, stage, m)
	if err == nil {
		instead := d.IfTaken
		if name == stageRcpt { // whom no rule takes is refused
			instead = d.IfRefused
		}
		if d.Do == "" && instead.Do != "" {
			d.Decision = instead
		}
		err = complete(name, &d.Decision)
	}
	if changing := t.policy.Sources.Changing; err == nil && d.Reply.Code/100 == 5 && changing != nil && changing(asked) {
		// Whoever was added to a table a moment ago must not be refused for good.
		d.Do, d.Reply = policy.Defer, mail.Reply{Code: 451, Enhanced: "4.3.0", Text: "a table is being updated, try again later: " + d.Reply.Text}
	}
	s.note(verdict{stage: name, rule: d.Rule, do: d.Do, err: err, began: began, ended: s.server.o.Now()})
	if err != nil {
		return Decision{}, s.undecided(name, err)
	}
	s.server.metrics.Decided(ctx, name, d.Do)
	s.limited(ctx, &d.Decision)
	s.logNotes(ctx, name, d.Notes)
	s.delay(ctx, d.Delay)
	switch d.Do {
	case "", policy.Accept, policy.Discard, policy.Hold:
		return d, nil
	}
	to := m.Facts.Rcpt.String()
	if m.upload != nil {
		to = listed(m.Envelope.Recipients)
	}
	return Decision{}, s.refuse(name, &d.Decision, to)
}

// refuse tells the log of a refusal.
func (s *session) refuse(name string, d *policy.Decision, to string) *refusedBy {
	s.visit.refusedBy = d.Rule
	s.server.o.Log.InfoContext(s.conn.Context(), "refused", "stage", name, "client", s.client.IP, "helo", s.client.Helo,
		"from", s.tx.envelope.From.String(), "to", to, "rule", d.Rule, "reply", d.Reply.String())
	if d.Limited {
		return &refusedBy{decided(d.Reply), "rate"}
	}
	return &refusedBy{decided(d.Reply), "policy"}
}

// logNotes logs what rules on trial would have decided, and why some were passed over.
func (s *session) logNotes(ctx context.Context, name string, notes []rules.Note) {
	for _, n := range notes {
		if n.Text != "" {
			level := slog.LevelInfo
			if n.Warn {
				level = slog.LevelWarn
			}
			s.server.o.Log.Log(ctx, level, "rule logged a message", "stage", name, "rule", n.Rule, "client", s.client.IP, "helo", s.client.Helo,
				"from", s.tx.envelope.From.String(), "text", n.Text)
			continue
		}
		if n.Err != nil {
			level, _ := blame(n.Err, slog.LevelWarn)
			s.server.o.Log.Log(ctx, level, "rule skipped", "stage", name, "rule", n.Rule, "client", s.client.IP, "error", n.Err)
			continue
		}
		s.server.o.Log.InfoContext(ctx, "trial rule matched", "stage", name, "rule", n.Rule, "client", s.client.IP,
			"from", s.tx.envelope.From.String(), "verdict", string(n.Would.Do), "reply", n.Would.Reply.String())
	}
}

// delay has the client wait for its reply, but not so long in a transaction that it gives up.
func (s *session) delay(ctx context.Context, most time.Duration) {
	if most = min(most, rules.MostDelay-s.tx.delayed); most <= 0 {
		return
	}
	s.tx.delayed += most
	timer := time.NewTimer(most)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// within has a stage decide in its time; rules never wait, but for names that have a time of
// their own.
func (s *session) within(ctx context.Context, stage Stage, m *Mail) (Decision, error) {
	switch stage.(type) {
	case Rules, ContentRules:
		return stage.Decide(ctx, m)
	}
	if s.visit.replayed {
		return stage.Decide(ctx, m)
	}
	ctx, cancel := context.WithTimeout(ctx, s.tx.policy.StageTime)
	defer cancel()
	return stage.Decide(ctx, m)
}

// complete gives a refusal the reply that its verdict has where the stage says none. A
// reply that is no refusal would have the client believe that we have its message.
func complete(name string, d *policy.Decision) error {
	if d.Do == "" && name == stageRcpt { // nobody whom no rule names is served
		*d = policy.Decision{Do: policy.Reject, Reply: mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "Relaying denied"}}
	}
	switch d.Do {
	case "", policy.Accept, policy.Discard, policy.Hold:
		return nil
	case policy.Reject, policy.Defer:
	default:
		return fmt.Errorf("rule %s: %q is not a valid verdict", d.Rule, d.Do)
	}
	if d.Reply == (mail.Reply{}) {
		d.Reply = d.Do.Reply()
	}
	if class := d.Reply.Code / 100; class != 4 && class != 5 {
		return fmt.Errorf("rule %s: the reply %q must have a 4xx or 5xx code", d.Rule, d.Reply)
	}
	return nil
}

// undecided is what a client is told where a stage cannot tell. That is our fault, and
// may pass; but a header that is too long stays so, and content that cannot be parsed.
func (s *session) undecided(name string, err error) *refusedBy {
	s.visit.failure = err
	switch {
	case errors.Is(err, fields.ErrTooLong):
		return &refusedBy{longHeader.reply(), "content"}
	case errors.Is(err, parts.ErrMalformed):
		return &refusedBy{malformed.reply(), "content"}
	case s.tx.trace != nil && context.Cause(s.tx.trace.ctx) == wire.ErrGone:
		return &refusedBy{policyFailed.reply(), "cut_off"}
	case errors.Is(err, filter.ErrRefused): // it would come again as large as it is
		s.server.o.Log.Warn("message rejected because a filter cannot process it", "client", s.client.IP, "from", s.tx.envelope.From.String(), "error", err)
		return &refusedBy{unchecked.reply(), "content"}
	}
	level, advice := blame(err, slog.LevelError)
	s.server.o.Log.Log(s.conn.Context(), level, "policy failed"+advice, "stage", name, "client", s.client.IP,
		"from", s.tx.envelope.From.String(), "error", err)
	return &refusedBy{policyFailed.reply(), "policy_error"}
}

// blame is how the log tells of an error of rules. Of who does not answer it warns once in a
// while, with what to do, and not for each message that waits for it.
func blame(err error, otherwise slog.Level) (level slog.Level, advice string) {
	var away *policy.Unanswered
	if !errors.As(err, &away) {
		return otherwise, ""
	}
	if level = away.Level(); level == slog.LevelWarn {
		advice = ": mail is being deferred. Check that the service the rule queries is reachable, or set on_error: skip on the rule"
	}
	return level, advice
}

// decide asks the stage about a recipient and returns its decision where that takes it, or
// what the client is told.
func (s *session) decide(facts *policy.Facts) (Decision, error) {
	stage := s.tx.policy.Rcpt
	if stage == nil {
		stage = Rules(nil)
	}
	d, refused := s.runStage(stageRcpt, stage, &Mail{Facts: facts, Envelope: &s.tx.envelope})
	if refused != nil {
		s.server.metrics.Refused(s.conn.Context(), refused.reason)
		return d, refused.SMTPError
	}
	if s.visit.met.Do == policy.Discard {
		d.Decision = s.visit.met
	} else if s.tx.above.Do == policy.Discard {
		d.Decision = s.tx.above
	}
	return d, nil
}
