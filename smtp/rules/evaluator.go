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
	// note is logged.
	note string
	warn bool
	err  error
}

// displayDecision returns the rule's verdict, or else its conditional verdict, for logs and explanations.
func (r *ruleResult) displayDecision() policy.Decision {
	for _, d := range []policy.Decision{r.decision, r.ifAccepted, r.ifRejected} {
		if d.Do != "" {
			return d
		}
	}
	return r.decision
}

// decide implements Decide for the recipient in f.
func (e *evaluator) decide(f *policy.Input) (Outcome, error) {
	o := Outcome{Vars: f.Vars}
	seen := e.cacheKey(f)
	for i := range e.rules {
		r := &e.rules[i]
		a, again := e.evaluate(i, f, seen)
		switch {
		case a == nil:
			continue
		case a.err != nil && !r.skipsOnError(a.err):
			return Outcome{}, fmt.Errorf("rule %s: %w", r.Name, a.err)
		case !again && a.err != nil:
			o.Notes = append(o.Notes, LogEntry{Rule: r.Name, Err: a.err})
		case !again && a.matched && r.Try:
			o.Notes = append(o.Notes, LogEntry{Rule: r.Name, Would: a.displayDecision()})
		case !again && a.note != "":
			o.Notes = append(o.Notes, LogEntry{Rule: r.Name, Text: a.note, Warn: a.warn})
		}
		if a.err != nil || !a.matched || r.Try {
			continue // such a rule has no effects
		}
		o.merge(a)
		if f.Assign(a.effects.Application) || len(a.effects.Handling.Vars) > 0 {
			f.Vars = o.Vars
			seen = e.cacheKey(f)
		}
		if a.decision.Do != "" {
			break
		}
	}
	o.Decision = o.Final(o.Decision)
	return o, nil
}

// skipsOnError reports whether the rule is skipped after err. A sender can make a message unparsable on
// purpose, so that never skips a rule that may reject. A replay never skips for missing inputs.
func (r *Rule) skipsOnError(err error) bool {
	admits := r.Do == policy.Accept || (r.Do == "" && r.Verdict == nil && r.Greylist == nil)
	return r.Skip && !policy.IsNotRecorded(err) && (admits || (!errors.Is(err, parts.ErrMalformed) && !errors.Is(err, header.ErrTooLong)))
}

// Final returns d, or the conditional verdict (IfTaken or IfRefused) that replaces it.
func (o *Outcome) Final(d policy.Decision) policy.Decision {
	switch {
	case d.Do == policy.Reject && o.IfRefused.Do != "":
		return o.IfRefused
	case (d.Do == policy.Accept || d.Do == policy.Hold || d.Do == policy.Discard) && o.IfTaken.Do != "":
		return o.IfTaken
	}
	return d
}

// accepts reports whether the decision lets mail into the queue.
func (o *Outcome) accepts() bool { return o.Do == policy.Accept || o.Do == policy.Hold }

// merge adds a rule's effects and verdicts to o.
func (o *Outcome) merge(a *ruleResult) {
	o.Vars = o.Vars.Merge(a.effects.Handling.Vars)
	o.Delay += a.delay
	if !a.effects.isZero() {
		o.Said = append(o.Said, a.effects)
	}
	if a.decision.Do != "" {
		o.Decision = a.decision
	}
	if o.IfTaken.Do == "" {
		o.IfTaken = a.ifAccepted
	}
	if o.IfRefused.Do == "" {
		o.IfRefused = a.ifRejected
	}
}

// evaluate returns the result of rule i, and whether it came from the cache. The result is nil if the rule
// does not match, and is valid until the next call.
func (e *evaluator) evaluate(i int, f *policy.Input, seen string) (a *ruleResult, again bool) {
	r := &e.rules[i]
	if e.hypothetical && r.Greylist != nil {
		return nil, false
	}
	once := e.cache != nil && !r.Own
	if once {
		a, again = e.cache[i][seen]
		if again {
			return a, true
		}
	}
	a = r.evaluate(f, &e.last)
	if e.skipsHolds && a != nil && a.displayDecision().Do == policy.Hold {
		if a.decision.Do == policy.Hold && !r.Try {
			e.skipped = append(e.skipped, i)
		}
		a.decision = policy.Decision{}
		a.ifAccepted = policy.Decision{}
	}
	if once {
		if a != nil {
			a = new(*a)
		}
		if e.cache[i] == nil {
			e.cache[i] = map[string]*ruleResult{}
		}
		e.cache[i][seen] = a
	}
	if e.explain != nil {
		step := Step{Rule: r.Name}
		if a != nil {
			step.Holds = a.matched
			step.Decision = a.displayDecision()
			step.Err = a.err
		}
		if e.cache != nil && r.Own {
			step.Rcpt = f.Rcpt
		}
		e.explain(step)
	}
	return a, false
}

// cacheKey returns the cache key for the policy variables that rules can change: the application and the variables.
func (e *evaluator) cacheKey(f *policy.Input) string {
	if e.cache == nil || (len(f.Vars) == 0 && !f.Assigned) {
		return ""
	}
	var b strings.Builder
	b.WriteString(f.Application.Name + "\x00")
	for _, x := range f.Vars {
		b.WriteString(x.Name + "\x00" + x.Text + "\x00")
	}
	return b.String()
}
