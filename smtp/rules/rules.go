package rules

import (
	"fmt"
	"time"

	"quorumta/mail"
	"quorumta/policy"
)

// Rule is one rule of a policy stage.
type Rule struct {
	// Name appears in logs and traces, and is stored with the message.
	Name string
	// If selects the mail; nil matches all.
	If *policy.Condition
	// Effects are evaluated before the verdict.
	Effects Effects
	// Do is the verdict. "" leaves it to Verdict or to later rules.
	Do policy.Verdict
	// Verdict yields an access table action for policy.ParseAction. Restrictions evaluates the restrictions
	// that it may name.
	Verdict      *policy.Text
	Restrictions *Restrictions
	// Provisional makes an accept or hold depend on a later rule accepting the mail.
	Provisional bool
	// Greylist, if not nil, defers new mail.
	Greylist *Greylist
	// Reply overrides the default reply of a rejection, and Words computes its text.
	Reply mail.Reply
	Words *policy.Template
	// Try makes this a trial rule, which only logs what it would do.
	Try bool
	// Skip treats an evaluation error as a non-match.
	Skip bool
	// Own marks a rule that depends on the recipient and is evaluated for each. Other rules are evaluated once
	// per message.
	Own bool
}

// Outcome is the combined result of a stage's rules.
type Outcome struct {
	// Decision comes from the rule that ended the stage, and is zero if none did.
	policy.Decision
	// IfTaken and IfRefused replace a decision that accepts or rejects the mail. The caller applies them if it
	// makes that decision itself.
	IfTaken, IfRefused policy.Decision
	// Said holds the effects of the matching rules, in order.
	Said []EvaluatedEffects
	// Vars holds the variables after the last rule.
	Vars mail.Vars
	// Delay is the reply delay.
	Delay time.Duration
	// Notes holds the entries to log.
	Notes []LogEntry
}

// EvaluatedEffects holds the evaluated effects of one matching rule.
type EvaluatedEffects struct {
	Rule     string
	Handling mail.Handling
	// To, if not empty, replaces the recipient. Copies receive the mail in addition.
	To, Copies []mail.Address
	// Archives get a journal report on the message.
	Archives []mail.Address
	// Application names the message's application, unless an earlier rule has.
	Application string
}

// FirstApplication returns the first application name among the effects, or "".
func FirstApplication(effects []EvaluatedEffects) string {
	for i := range effects {
		if name := effects[i].Application; name != "" {
			return name
		}
	}
	return ""
}

// isZero reports whether e has no effects.
func (e *EvaluatedEffects) isZero() bool {
	return e.Handling.IsZero() && len(e.To)+len(e.Copies)+len(e.Archives) == 0 && e.Application == ""
}

// LogEntry is a log entry about a rule.
type LogEntry struct {
	Rule string
	// Would is the decision that a trial rule would have made.
	Would policy.Decision
	// Err is why a rule was skipped.
	Err error
	// Text is a message logged by the rule, as a warning if Warn is set.
	Text string
	Warn bool
}

// Step is the result of one rule, for explaining a decision.
type Step struct {
	Rule string
	// Rcpt is set if the result may differ between the message's recipients.
	Rcpt mail.Address
	// Holds reports whether the rule matched.
	Holds bool
	// Decision is its verdict, if it has one.
	Decision policy.Decision
	Err      error
}

// Decide evaluates rules until one ends the stage, updating f.Vars and f.Application as it goes. explain, if not
// nil, receives the result of each rule. An error names the failing rule. A recipient that embeds another destination
// is accepted only if the rules accept that destination too. A recipient is held only if the client may send to it.
func Decide(rules []Rule, f *policy.Input, explain func(Step)) (Outcome, error) {
	if HasEmbeddedDestination(f.Rcpt) {
		return decideEmbedded(rules, f, explain)
	}
	if f.Rcpt.IsNull() {
		return (&evaluator{rules: rules, explain: explain}).decide(f)
	}
	return (&evaluator{rules: rules, explain: explain}).decideRecipient(f)
}

// evaluate stores the rule's result in a and returns a, or returns nil if the rule does not match. It leaves f
// unchanged.
func (r *Rule) evaluate(f *policy.Input, a *ruleResult) *ruleResult {
	matches, err := r.If.Eval(f)
	if err == nil && !matches {
		return nil
	}
	*a = ruleResult{matched: matches, err: err}
	if err != nil {
		return a
	}
	a.effects, a.delay, a.err = r.Effects.eval(f)
	if a.err != nil {
		return a
	}
	a.effects.Rule = r.Name
	before := f.Vars
	f.Vars = f.Vars.Merge(a.effects.Handling.Vars) // the verdict sees the rule's own variables
	if r.Verdict == nil {
		a.decision, a.err = r.fixedDecision(f)
	} else if err := r.evalVerdict(f, a); err != nil {
		a.decision = policy.Decision{Rule: r.Name}
		a.err = fmt.Errorf("verdict: %w", err)
	}
	f.Vars = before
	if r.Provisional {
		a.makeProvisional()
	}
	return a
}

// makeProvisional clears an accept or hold verdict, so that later rules decide. A hold still applies if they
// accept.
func (r *ruleResult) makeProvisional() {
	switch d := r.decision; d.Do {
	case policy.Hold:
		r.ifAccepted = d
		fallthrough
	case policy.Accept:
		r.decision = policy.Decision{}
	}
}

// fixedDecision returns the decision of a rule without a Verdict expression, from Do or Greylist.
func (r *Rule) fixedDecision(f *policy.Input) (policy.Decision, error) {
	d := policy.Decision{Rule: r.Name, Do: r.Do, Reply: r.Reply}
	if r.Greylist != nil {
		greylisted, err := r.Greylist.decide(f)
		d.Do = greylisted.Do
		if err != nil || d.Do == "" {
			return d, err
		}
		if d.Reply == (mail.Reply{}) {
			d.Reply = greylisted.Reply
		}
	}
	if r.Words != nil {
		text, err := r.Words.Reply(f)
		if err != nil {
			return d, fmt.Errorf("reply: %w", err)
		}
		d.Reply.Text = text
	}
	if d.Reply == (mail.Reply{}) {
		d.Reply = d.Do.Reply()
	}
	return d, nil
}
