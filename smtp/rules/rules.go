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
	// Verdict is the verdict. "" leaves it to VerdictExpr or to later rules.
	Verdict policy.Verdict
	// VerdictExpr yields an access table action for policy.ParseAction. Restrictions evaluates the restrictions
	// that it may name.
	VerdictExpr  *policy.Text
	Restrictions *Restrictions
	// Provisional makes an accept or hold depend on a later rule accepting the mail.
	Provisional bool
	// Greylist, if not nil, defers new mail.
	Greylist *Greylist
	// Reply overrides the default reply of a rejection, and ReplyText computes its text.
	Reply     mail.Reply
	ReplyText *policy.Template
	// DryRun makes this a trial rule, which only logs what it would do.
	DryRun bool
	// SkipOnError treats an evaluation error as a non-match.
	SkipOnError bool
	// PerRecipient marks a rule that depends on the recipient and is evaluated for each. Other rules are evaluated once
	// per message.
	PerRecipient bool
}

// Outcome is the combined result of a stage's rules.
type Outcome struct {
	// Decision comes from the rule that ended the stage, and is zero if none did.
	policy.Decision
	// IfAccepted and IfRejected replace a decision that accepts or rejects the mail. The caller applies them if it
	// makes that decision itself.
	IfAccepted, IfRejected policy.Decision
	// Effects holds the effects of the matching rules, in order.
	Effects []EvaluatedEffects
	// Vars holds the variables after the last rule.
	Vars mail.Vars
	// Delay is the reply delay.
	Delay time.Duration
	// LogEntries holds the entries to log.
	LogEntries []LogEntry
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
	// DryRunDecision is the decision that a trial rule would have made.
	DryRunDecision policy.Decision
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
	// Matched reports whether the rule matched.
	Matched bool
	// Decision is its verdict, if it has one.
	Decision policy.Decision
	Err      error
}

// Decide evaluates rules until one ends the stage, updating input.Vars and input.Application as it goes. explain, if
// not nil, receives the result of each rule. An error names the failing rule. A recipient that embeds another
// destination is accepted only if the rules accept that destination too. A recipient is held only if the client may
// send to it.
func Decide(rules []Rule, input *policy.Input, explain func(Step)) (Outcome, error) {
	if input.Rcpt.HasEmbeddedDestination() {
		return decideEmbedded(rules, input, explain)
	}
	if input.Rcpt.IsNull() {
		return (&evaluator{rules: rules, explain: explain}).decide(input)
	}
	return (&evaluator{rules: rules, explain: explain}).decideRecipient(input)
}

// evaluate stores the rule's outcome in result and returns result, or returns nil if the rule does not match. It leaves
// input unchanged.
func (r *Rule) evaluate(input *policy.Input, result *ruleResult) *ruleResult {
	matches, err := r.If.Eval(input)
	if err == nil && !matches {
		return nil
	}
	*result = ruleResult{matched: matches, err: err}
	if err != nil {
		return result
	}
	result.effects, result.delay, result.err = r.Effects.eval(input)
	if result.err != nil {
		return result
	}
	result.effects.Rule = r.Name
	before := input.Vars
	input.Vars = input.Vars.Merge(result.effects.Handling.Vars) // the verdict sees the rule's own variables
	if r.VerdictExpr == nil {
		result.decision, result.err = r.fixedDecision(input)
	} else if err := r.evalVerdict(input, result); err != nil {
		result.decision = policy.Decision{Rule: r.Name}
		result.err = fmt.Errorf("verdict: %w", err)
	}
	input.Vars = before
	if r.Provisional {
		result.makeProvisional()
	}
	return result
}

// makeProvisional clears an accept or hold verdict, so that later rules decide. A hold still applies if they
// accept.
func (r *ruleResult) makeProvisional() {
	switch d := r.decision; d.Verdict {
	case policy.Hold:
		r.ifAccepted = d
		fallthrough
	case policy.Accept:
		r.decision = policy.Decision{}
	}
}

// fixedDecision returns the decision of a rule without a VerdictExpr expression, from Verdict or Greylist.
func (r *Rule) fixedDecision(input *policy.Input) (policy.Decision, error) {
	d := policy.Decision{Rule: r.Name, Verdict: r.Verdict, Reply: r.Reply}
	if r.Greylist != nil {
		greylisted, err := r.Greylist.decide(input)
		d.Verdict = greylisted.Verdict
		if err != nil || d.Verdict == "" {
			return d, err
		}
		if d.Reply == (mail.Reply{}) {
			d.Reply = greylisted.Reply
		}
	}
	if r.ReplyText != nil {
		text, err := r.ReplyText.EvalReply(input)
		if err != nil {
			return d, fmt.Errorf("reply: %w", err)
		}
		d.Reply.Text = text
	}
	if d.Reply == (mail.Reply{}) {
		d.Reply = d.Verdict.Reply()
	}
	return d, nil
}
