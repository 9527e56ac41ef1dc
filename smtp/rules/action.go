package rules

import (
	"errors"
	"fmt"
	"strings"

	"quorumta/mail/header"
	"quorumta/policy"
)

// evalVerdict evaluates the rule's VerdictExpr expression and applies the resulting access table action to a.
func (r *Rule) evalVerdict(input *policy.Input, result *ruleResult) error {
	text, err := r.VerdictExpr.Eval(input)
	if err != nil {
		return err
	}
	x, err := policy.ParseAction(text)
	if err != nil {
		return err
	}
	if len(x.Restrictions) > 0 {
		return r.Restrictions.apply(r.Name, x.Restrictions, input, result)
	}
	result.setVerdict(r.Name, &x)
	result.logText = x.LogText
	result.warn = x.Warn
	if x.PrependField != "" {
		if !isHeaderField(x.PrependField) {
			return fmt.Errorf(`invalid action %q; expected "PREPEND Name: value"`, text)
		}
		result.effects.Handling.Add = append(result.effects.Handling.Add, x.PrependField)
	}
	if x.RedirectTo+x.Bcc+x.NextHop == "" {
		return nil
	}
	// Reparse with taint markers, so that untrusted input can only be part of an address or name.
	text, err = r.VerdictExpr.EvalMarked(input)
	if err == nil {
		x, err = policy.ParseAction(text)
	}
	if err != nil {
		return err
	}
	return result.addRouting(&x)
}

// CheckAction returns an error if a rule cannot apply an action that has been parsed.
func CheckAction(x *policy.Action) error {
	if x.PrependField != "" && !isHeaderField(x.PrependField) {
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
	d := policy.Decision{Rule: rule, Verdict: policy.Verdict(x.Verdict), Reply: x.Reply}
	switch policy.Verdict(x.IfLaterVerdict) {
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
	to, err := policy.ParseAddresses(x.RedirectTo)
	if err != nil {
		return fmt.Errorf("REDIRECT: %w", err)
	}
	copies, err := policy.ParseAddresses(x.Bcc)
	if err != nil {
		return fmt.Errorf("BCC: %w", err)
	}
	if len(to) > 0 {
		r.effects.To = to
	}
	r.effects.Copies = append(r.effects.Copies, copies...)
	if x.NextHop != "" {
		r.effects.Handling.Vars = r.effects.Handling.Vars.With(policy.FilterVar, x.NextHop)
	}
	return nil
}
