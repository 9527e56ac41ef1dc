package rules

import (
	"cmp"
	"slices"

	"quorumta/mail"
	"quorumta/policy"
)

// decideRecipient evaluates the rules for input.Rcpt. A hold is final, but releasing the mail would relay it. It
// therefore applies only if the other rules permit that; otherwise their decision stands.
func (e *evaluator) decideRecipient(input *policy.Input) (Outcome, error) {
	before := *input
	o, err := e.decideRcptStage(input)
	if err != nil || o.Verdict != policy.Hold {
		return o, err
	}
	return checkHold(e.rules, before, o, e.explain)
}

// checkHold returns held if the client may send the mail in input, and otherwise the outcome without any holds.
func checkHold(rules []Rule, input policy.Input, held Outcome, explain func(Step)) (Outcome, error) {
	// mayReach tries other addresses, but a broader entry counts only for this very mail.
	if (&Clients{Rcpt: rules, keepsHeldEntries: true}).mayReach(input) {
		return held, nil
	}
	o, err := (&Clients{Rcpt: rules}).decidePermission(&input)
	if err != nil {
		return Outcome{}, err
	}
	if o.accepts() {
		return held, nil
	}
	o.Decision = nameHold(o, held.Rule)
	if explain != nil {
		explain(Step{Rule: policy.HoldDeniesRelayNote, Matched: true, Decision: o.Decision})
	}
	return o, nil
}

// nameHold returns the decision of o, which replaces the hold of a rule. A refusal names that rule.
func nameHold(o Outcome, rule string) policy.Decision {
	d := o.Decision
	if d.Verdict == "" {
		d = o.IfRejected
	}
	switch d.Verdict {
	case "":
		return policy.Decision{Rule: rule + " " + policy.HoldDeniesRelayNote, Verdict: policy.Reject, Reply: mail.RelayingDenied()}
	case policy.Reject, policy.Defer:
		d.Rule += " (instead of the hold of rule " + rule + ")"
	}
	return d
}

// decidePermission is like decideHypothetically for the recipient rules, but skips holds, which permit nothing. Mail is
// accepted if a later rule accepts it, or if it would be accepted without the entries of tables that hold it.
func (c *Clients) decidePermission(input *policy.Input) (Outcome, error) {
	before := *input
	first := evaluator{rules: c.Rcpt, hypothetical: true, skipsHolds: true}
	o, err := first.decideRcptStage(input)
	if o.accepts() || len(first.skipped) == 0 || c.keepsHeldEntries {
		return o, err
	}
	unheld := before
	unheld.SkipHoldEntries = true
	second := evaluator{rules: c.Rcpt, hypothetical: true, skipsHolds: true}
	broader, broaderErr := second.decideRcptStage(&unheld)
	heldByEntry := slices.ContainsFunc(first.skipped, func(rule int) bool { return !slices.Contains(second.skipped, rule) })
	switch {
	case !heldByEntry: // the word HOLD means something else in these tables
		return o, err
	case broader.accepts(), broader.Verdict == policy.Defer:
		return broader, nil
	}
	return o, cmp.Or(err, broaderErr)
}

// mayReach reports whether it is certain, without I/O, that the client in input may relay or that anyone may write to
// the recipient. If so, a rule that refuses the mail does not do so to prevent relaying.
func (c *Clients) mayReach(input policy.Input) bool {
	inbound := hypotheticalMail(unknownClients[0][0], input.Listener, nil)
	inbound.Rcpt = input.Rcpt
	if s := c.simulate(inbound); s.accepted && !s.guessed {
		return true
	}
	input.Rcpt = unknownRecipient()
	if c.hasOwnPermission(input) {
		return true
	}
	input.Sender = inbound.Sender
	input.Helo = inbound.Helo
	return c.hasOwnPermission(input)
}

// hasOwnPermission reports whether the rules accept the mail in f, and would not accept it from an unknown client.
func (c *Clients) hasOwnPermission(input policy.Input) bool {
	return c.simulate(input).accepted && !c.simulate(fromUnknownClient(input, unknownClients[0][0])).accepted
}
