package rules

import (
	"fmt"
	"time"

	"quorumta/internal/policy"
	"quorumta/mail"
)

// Rule is a row of a stage.
type Rule struct {
	// Name stands in logs, traces, and with the message.
	Name string
	// If says whether the rule is about this mail; nil: it always is.
	If *policy.Condition
	// Effects are had before anything is decided.
	Effects Effects
	// Do decides; "" leaves it to Verdict, or to later rules.
	Do policy.Verdict
	// Verdict gives a text as tables and services write it, for policy.ParseAction, and
	// Restrictions are what such a text can name.
	Verdict      *policy.Text
	Restrictions *Restrictions
	// Provisional: mail that the rule takes is taken only if a later rule accepts it.
	Provisional bool
	// Greylist defers mail that is new; nil: none is.
	Greylist *Greylist
	// Reply is what the client is told where Do refuses, and Words its text if that is made
	// of facts; the zero Reply means the verdict's own.
	Reply mail.Reply
	Words *policy.Template
	// Try is for who wants to know what a rule would do: it does nothing, and says so.
	Try bool
	// Skip takes the rule for one that does not hold where nobody can tell.
	Skip bool
	// Own: what the rule says hangs on the recipient, so that it is asked about each. Others
	// are asked once about a message.
	Own bool
}

// Outcome is what the rules of a stage have come to.
type Outcome struct {
	// Decision is that of the rule that ended the stage; the zero one if none did.
	policy.Decision
	// IfTaken and IfRefused stand in the place of the decision where that takes or refuses
	// the mail: rules are done with it, and whoever asks may still have to decide.
	IfTaken, IfRefused policy.Decision
	// Said is what rules have said of the mail, in order.
	Said []Said
	// Vars are those of the mail after the last rule.
	Vars mail.Vars
	// Delay is how long the client is to wait for its reply.
	Delay time.Duration
	// Notes are for the log: what rules would have done, and why some were skipped.
	Notes []Note
}

// Said is what a rule has said of the mail that it is about.
type Said struct {
	Rule     string
	Handling mail.Handling
	// To are who gets the mail in the recipient's place, if any do, and Copies who gets it
	// beside.
	To, Copies []mail.Address
	// Archives get a journal report on the message.
	Archives []mail.Address
}

func (s *Said) isZero() bool {
	return s.Handling.IsZero() && len(s.To)+len(s.Copies)+len(s.Archives) == 0
}

// Note is something about a rule that nobody but an operator sees.
type Note struct {
	Rule string
	// Would is what a rule on trial would have decided, with its reply.
	Would policy.Decision
	// Err is why a rule was skipped.
	Err error
	// Text is what a rule has said for the log, with Warn as a warning.
	Text string
	Warn bool
}

// Step is what a rule came to, for who tries rules out.
type Step struct {
	Rule string
	// Rcpt is the recipient that it was asked about, where there are others of whom it may
	// say something else; else null.
	Rcpt mail.Address
	// Holds: the rule is about this mail.
	Holds bool
	// Decision is its verdict, if it has one.
	Decision policy.Decision
	Err      error
}

// Decide goes through rules until one ends the stage. It sets the variables in the facts, for
// the rules that follow. told, unless nil, is told of each rule. An error names the rule.
func Decide(rules []Rule, f *policy.Facts, told func(Step)) (Outcome, error) {
	return (&round{rules: rules, told: told}).decide(f)
}

// evaluate has a rule say what it says, into a, which it returns. It changes nothing else. Most rules do
// not hold: that is nil.
func (r *Rule) evaluate(f *policy.Facts, a *answer) *answer {
	holds, err := r.If.Eval(f)
	if err == nil && !holds {
		return nil
	}
	*a = answer{holds: holds, err: err}
	if err != nil {
		return a
	}
	if a.said, a.delay, a.err = r.Effects.eval(f); a.err != nil {
		return a
	}
	a.said.Rule = r.Name
	before := f.Vars
	f.Vars = f.Vars.And(a.said.Handling.Vars) // its verdict sees what it sets
	if r.Verdict == nil {
		a.decision, a.err = r.own(f)
	} else if err := r.act(f, a); err != nil {
		a.decision, a.err = policy.Decision{Rule: r.Name}, fmt.Errorf("verdict: %w", err)
	}
	f.Vars = before
	if r.Provisional {
		a.wait()
	}
	return a
}

// wait leaves it to later rules whether mail is taken that this one would take. What it holds
// then is held all the same.
func (a *answer) wait() {
	switch d := a.decision; d.Do {
	case policy.Hold:
		a.ifTaken = d
		fallthrough
	case policy.Accept:
		a.decision = policy.Decision{}
	}
}

// own is the verdict that the rule has itself.
func (r *Rule) own(f *policy.Facts) (policy.Decision, error) {
	d := policy.Decision{Rule: r.Name, Do: r.Do, Reply: r.Reply}
	if r.Greylist != nil {
		grey, err := r.Greylist.decide(f)
		if d.Do = grey.Do; err != nil || d.Do == "" {
			return d, err
		}
		if d.Reply == (mail.Reply{}) {
			d.Reply = grey.Reply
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
