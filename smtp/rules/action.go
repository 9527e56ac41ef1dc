package rules

import (
	"errors"
	"fmt"
	"strings"

	"quorumta/mail/header"
	"quorumta/policy"
)

// evalVerdict evaluates the rule's Verdict expression and applies the resulting access table action to a.
func (r *Rule) evalVerdict(f *policy.Input, a *ruleResult) error {
	text, err := r.Verdict.Eval(f)
	if err != nil {
		return err
	}
	x, err := policy.ParseAction(text)
	if err != nil {
		return err
	}
	if len(x.Restrictions) > 0 {
		return r.Restrictions.apply(r.Name, x.Restrictions, f, a)
	}
	a.setVerdict(r.Name, &x)
	a.note = x.LogText
	a.warn = x.Warn
	if x.Field != "" {
		if !isHeaderField(x.Field) {
			return fmt.Errorf(`invalid action %q; expected "PREPEND Name: value"`, text)
		}
		a.effects.Handling.Add = append(a.effects.Handling.Add, x.Field)
	}
	if x.To+x.Copy+x.Next == "" {
		return nil
	}
	// Reparse with taint markers, so that untrusted input can only be part of an address or name.
	text, err = r.Verdict.Marked(f)
	if err == nil {
		x, err = policy.ParseAction(text)
	}
	if err != nil {
		return err
	}
	return a.addRouting(&x)
}

// CheckAction returns an error if a rule cannot apply an action that has been parsed.
func CheckAction(x *policy.Action) error {
	if x.Field != "" && !isHeaderField(x.Field) {
		return errors.New(`expected "PREPEND Name: value"`)
	}
	if err := new(ruleResult).addRouting(x); err != nil {
		return err
	}
	return checkRestrictions(x.Restrictions)
}

// isHeaderField reports whether text has the form "Name: value".
func isHeaderField(text string) bool {
	name, _, ok := strings.Cut(text, ":")
	return ok && header.IsName(name)
}

// setVerdict stores the verdict of an action, as conditional if the action is.
func (r *ruleResult) setVerdict(rule string, x *policy.Action) {
	d := policy.Decision{Rule: rule, Do: policy.Verdict(x.Do), Reply: x.Reply}
	switch policy.Verdict(x.If) {
	case policy.Accept:
		r.ifAccepted = d
	case policy.Reject:
		r.ifRejected = d
	default:
		r.decision = d
	}
}

// addRouting adds an action's REDIRECT, BCC and FILTER targets to the effects.
func (r *ruleResult) addRouting(x *policy.Action) error {
	to, err := policy.ParseAddresses(x.To)
	if err != nil {
		return fmt.Errorf("REDIRECT: %w", err)
	}
	copies, err := policy.ParseAddresses(x.Copy)
	if err != nil {
		return fmt.Errorf("BCC: %w", err)
	}
	if len(to) > 0 {
		r.effects.To = to
	}
	r.effects.Copies = append(r.effects.Copies, copies...)
	if x.Next != "" {
		r.effects.Handling.Vars = r.effects.Handling.Vars.With(policy.FilterVar, x.Next)
	}
	return nil
}
