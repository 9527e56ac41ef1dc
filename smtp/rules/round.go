package rules

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"quorumta/internal/policy"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/mail/parts"
)

// round goes through the rules of a stage, for one recipient or for several after each other.
type round struct {
	rules []Rule
	told  func(Step)
	// known has what rules have said to which all recipients are the same, by the variables
	// that they saw. It is nil where there is one recipient alone.
	known []map[string]*answer
	// last holds the latest answer, so that rules need not allocate one each.
	last answer
}

// answer is what a rule says about mail.
type answer struct {
	holds    bool
	said     Said
	delay    time.Duration
	decision policy.Decision
	// ifTaken and ifRefused are as those of an Outcome.
	ifTaken, ifRefused policy.Decision
	// note is for the log.
	note string
	warn bool
	err  error
}

// shown is what the rule says for who wants to know.
func (a *answer) shown() policy.Decision {
	for _, d := range []policy.Decision{a.decision, a.ifTaken, a.ifRefused} {
		if d.Do != "" {
			return d
		}
	}
	return a.decision
}

// decide goes through the rules for the recipient of the facts, as Decide does.
func (d *round) decide(f *policy.Facts) (Outcome, error) {
	o := Outcome{Vars: f.Vars}
	seen := d.vars(f.Vars)
	for i := range d.rules {
		r := &d.rules[i]
		a, again := d.evaluate(i, f, seen)
		switch {
		case a == nil:
			continue
		case a.err != nil && !r.skips(a.err):
			return Outcome{}, fmt.Errorf("rule %s: %w", r.Name, a.err)
		case !again && a.err != nil:
			o.Notes = append(o.Notes, Note{Rule: r.Name, Err: a.err})
		case !again && a.holds && r.Try:
			o.Notes = append(o.Notes, Note{Rule: r.Name, Would: a.shown()})
		case !again && a.note != "":
			o.Notes = append(o.Notes, Note{Rule: r.Name, Text: a.note, Warn: a.warn})
		}
		if a.err != nil || !a.holds || r.Try {
			continue // a rule that fails has had no effect at all
		}
		if o.take(a); len(a.said.Handling.Vars) > 0 {
			f.Vars, seen = o.Vars, d.vars(o.Vars)
		}
		if a.decision.Do != "" {
			break
		}
	}
	o.Decision = o.Final(o.Decision)
	return o, nil
}

// skips reports whether the rule is passed over where it fails with an error. A sender chooses whether
// his message can be read: that must not lead past a rule that keeps mail out. Nor does a replay
// guess what is not on record.
func (r *Rule) skips(err error) bool {
	admits := r.Do == policy.Accept || r.Do == "" && r.Verdict == nil && r.Greylist == nil
	return r.Skip && !policy.NotKept(err) && (admits || !errors.Is(err, parts.ErrMalformed) && !errors.Is(err, header.ErrTooLong))
}

// Final is what becomes of the mail where the rules and whoever asks them have decided.
func (o *Outcome) Final(d policy.Decision) policy.Decision {
	switch {
	case d.Do == policy.Reject && o.IfRefused.Do != "":
		return o.IfRefused
	case (d.Do == policy.Accept || d.Do == policy.Hold || d.Do == policy.Discard) && o.IfTaken.Do != "":
		return o.IfTaken
	}
	return d
}

// take has a rule's effects, and its verdict.
func (o *Outcome) take(a *answer) {
	o.Vars, o.Delay = o.Vars.And(a.said.Handling.Vars), o.Delay+a.delay
	if !a.said.isZero() {
		o.Said = append(o.Said, a.said)
	}
	if a.decision.Do != "" {
		o.Decision = a.decision
	}
	if o.IfTaken.Do == "" {
		o.IfTaken = a.ifTaken
	}
	if o.IfRefused.Do == "" {
		o.IfRefused = a.ifRefused
	}
}

// evaluate asks the i-th rule, unless it has said already what it says of this recipient. The
// answer is nil where it does not hold, and good until the next call.
func (d *round) evaluate(i int, f *policy.Facts, seen string) (a *answer, again bool) {
	r := &d.rules[i]
	once := d.known != nil && !r.Own
	if once {
		if a, again = d.known[i][seen]; again {
			return a, true
		}
	}
	a = r.evaluate(f, &d.last)
	if once {
		if a != nil {
			a = new(*a)
		}
		if d.known[i] == nil {
			d.known[i] = map[string]*answer{}
		}
		d.known[i][seen] = a
	}
	if d.told != nil {
		step := Step{Rule: r.Name}
		if a != nil {
			step.Holds, step.Decision, step.Err = a.holds, a.shown(), a.err
		}
		if d.known != nil && r.Own {
			step.Rcpt = f.Rcpt
		}
		d.told(step)
	}
	return a, false
}

// vars is the same text for variables that are the same.
func (d *round) vars(v mail.Vars) string {
	if d.known == nil || len(v) == 0 {
		return ""
	}
	var b strings.Builder
	for _, x := range v {
		b.WriteString(x.Name + "\x00" + x.Text + "\x00")
	}
	return b.String()
}
