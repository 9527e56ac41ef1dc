package rules

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"quorumta/mail/header"
	"quorumta/mail/parts"
	"quorumta/policy"
)

// evaluator evaluates the rules of a stage for one recipient, or for several in turn.
type evaluator struct {
	rules   []Rule
	explain func(Step)
	// cache holds the results of recipient-independent rules, by rule index and variables. It is nil if there
	// is only one recipient.
	cache []map[string]*ruleResult
	// last holds the latest result, to avoid an allocation per rule.
	last ruleResult
	// hypothetical skips greylisting, which would record the mail.
	hypothetical bool
	// skipsHolds continues after a hold as if the rule had no verdict. skipped lists the rules whose hold was final.
	skipsHolds bool
	skipped    []int
}

// ruleResult is the result of evaluating one rule.
type ruleResult struct {
	matched  bool
	effects  EvaluatedEffects
	delay    time.Duration
	decision policy.Decision
	// ifAccepted and ifRejected are as in Outcome.
	ifAccepted, ifRejected policy.Decision
	// logText is logged.
	logText string
	warn    bool
	err     error
}

// displayDecision returns the rule's verdict, or else its conditional verdict, for logs and explanations.
func (r *ruleResult) displayDecision() policy.Decision {
	for _, d := range []policy.Decision{r.decision, r.ifAccepted, r.ifRejected} {
		if d.Verdict != "" {
			return d
		}
	}
	return r.decision
}

// decide implements Decide for the recipient in input.
func (e *evaluator) decide(input *policy.Input) (Outcome, error) {
	o := Outcome{Vars: input.Vars}
	cacheKey := e.cacheKey(input)
	for i := range e.rules {
		r := &e.rules[i]
		result, cached := e.evaluate(i, input, cacheKey)
		switch {
		case result == nil:
			continue
		case result.err != nil && !r.skipsOnError(result.err):
			return Outcome{}, fmt.Errorf("rule %s: %w", r.Name, result.err)
		case !cached && result.err != nil:
			o.LogEntries = append(o.LogEntries, LogEntry{Rule: r.Name, Err: result.err})
		case !cached && result.matched && r.DryRun:
			o.LogEntries = append(o.LogEntries, LogEntry{Rule: r.Name, DryRunDecision: result.displayDecision()})
		case !cached && result.logText != "":
			o.LogEntries = append(o.LogEntries, LogEntry{Rule: r.Name, Text: result.logText, Warn: result.warn})
		}
		if result.err != nil || !result.matched || r.DryRun {
			continue // such a rule has no effects
		}
		o.merge(result)
		if input.AssignApplication(result.effects.Application) || len(result.effects.Handling.Vars) > 0 {
			input.Vars = o.Vars
			cacheKey = e.cacheKey(input)
		}
		if result.decision.Verdict != "" {
			break
		}
	}
	o.Decision = o.FinalDecision(o.Decision)
	return o, nil
}

// decideRcptStage is decide for the recipient rules. If none of them reaches a verdict, the entry of a declared
// application accepts.
func (e *evaluator) decideRcptStage(input *policy.Input) (Outcome, error) {
	o, err := e.decide(input)
	if err != nil || o.Verdict != "" || input.EntryRule == "" {
		return o, err
	}
	accepted := policy.Decision{Rule: input.EntryRule, Verdict: policy.Accept}
	if e.explain != nil {
		e.explain(Step{Rule: accepted.Rule, Matched: true, Decision: accepted})
	}
	o.Decision = o.FinalDecision(accepted)
	return o, nil
}

// skipsOnError reports whether the rule is skipped after err. A sender can make a message unparsable on
// purpose, so that never skips a rule that may reject. A replay never skips for missing inputs.
func (r *Rule) skipsOnError(err error) bool {
	admits := r.Verdict == policy.Accept || (r.Verdict == "" && r.VerdictExpr == nil && r.Greylist == nil)
	return r.SkipOnError && !policy.IsNotRecorded(err) && (admits || (!errors.Is(err, parts.ErrMalformed) && !errors.Is(err, header.ErrTooLong)))
}

// FinalDecision returns d, or the conditional verdict (IfAccepted or IfRejected) that replaces it.
func (o *Outcome) FinalDecision(d policy.Decision) policy.Decision {
	switch {
	case d.Verdict == policy.Reject && o.IfRejected.Verdict != "":
		return o.IfRejected
	case (d.Verdict == policy.Accept || d.Verdict == policy.Hold || d.Verdict == policy.Discard) && o.IfAccepted.Verdict != "":
		return o.IfAccepted
	}
	return d
}

// accepts reports whether the decision lets mail into the queue.
func (o *Outcome) accepts() bool { return o.Verdict == policy.Accept || o.Verdict == policy.Hold }

// merge adds a rule's effects and verdicts to o.
func (o *Outcome) merge(result *ruleResult) {
	o.Vars = o.Vars.Merge(result.effects.Handling.Vars)
	o.Delay += result.delay
	if !result.effects.isZero() {
		o.Effects = append(o.Effects, result.effects)
	}
	if result.decision.Verdict != "" {
		o.Decision = result.decision
	}
	if o.IfAccepted.Verdict == "" {
		o.IfAccepted = result.ifAccepted
	}
	if o.IfRejected.Verdict == "" {
		o.IfRejected = result.ifRejected
	}
}

// evaluate returns the result of rule i, and whether it came from the cache. The result is nil if the rule
// does not match, and is valid until the next call.
func (e *evaluator) evaluate(i int, input *policy.Input, cacheKey string) (result *ruleResult, cached bool) {
	r := &e.rules[i]
	if e.hypothetical && r.Greylist != nil {
		return nil, false
	}
	cacheable := e.cache != nil && !r.PerRecipient
	if cacheable {
		result, cached = e.cache[i][cacheKey]
		if cached {
			return result, true
		}
	}
	result = r.evaluate(input, &e.last)
	if e.skipsHolds && result != nil && result.displayDecision().Verdict == policy.Hold {
		if result.decision.Verdict == policy.Hold && !r.DryRun {
			e.skipped = append(e.skipped, i)
		}
		result.decision = policy.Decision{}
		result.ifAccepted = policy.Decision{}
	}
	if cacheable {
		if result != nil {
			// The result points to e.last, which the next call overwrites.
			result = new(*result)
		}
		if e.cache[i] == nil {
			e.cache[i] = map[string]*ruleResult{}
		}
		e.cache[i][cacheKey] = result
	}
	if e.explain != nil {
		step := Step{Rule: r.Name}
		if result != nil {
			step.Matched = result.matched
			step.Decision = result.displayDecision()
			step.Err = result.err
		}
		if e.cache != nil && r.PerRecipient {
			step.Rcpt = input.Rcpt
		}
		e.explain(step)
	}
	return result, false
}

// cacheKey returns the cache key for the policy variables that rules can change: the application and the variables.
func (e *evaluator) cacheKey(input *policy.Input) string {
	if e.cache == nil || (len(input.Vars) == 0 && !input.ApplicationAssigned) {
		return ""
	}
	var b strings.Builder
	b.WriteString(input.Application.Name + "\x00")
	for _, x := range input.Vars {
		b.WriteString(x.Name + "\x00" + x.Text + "\x00")
	}
	return b.String()
}
