package rules

import "quorumta/internal/policy"

// heldRelayRule stands in for a rule name when a held recipient is refused because the client may not relay.
const heldRelayRule = "(a hold does not permit relaying)"

// decideRecipient evaluates the rules for f.Rcpt. A hold is final, but releasing the mail would relay it. It therefore
// applies only if the other rules permit that; otherwise their decision stands.
func (e *evaluator) decideRecipient(f *policy.Facts) (Outcome, error) {
	before := *f
	o, err := e.decide(f)
	if err != nil || o.Do != policy.Hold {
		return o, err
	}
	return checkHold(e.rules, before, o, e.explain)
}

// checkHold returns held if the client may send the mail in f, and otherwise the outcome without any holds.
func checkHold(rules []Rule, f policy.Facts, held Outcome, explain func(Step)) (Outcome, error) {
	if (&Clients{Rcpt: rules}).mayReach(f) {
		return held, nil
	}
	o, err := decidePermission(rules, &f)
	if err != nil {
		return Outcome{}, err
	}
	if o.accepts() {
		return held, nil
	}
	if explain != nil {
		refusal := o.Decision
		if refusal.Do == "" {
			refusal.Do = policy.Reject
		}
		explain(Step{Rule: heldRelayRule, Holds: true, Decision: refusal})
	}
	return o, nil
}

// mayReach reports whether it is certain, without I/O, that the client in f may relay or that anyone may write to the
// recipient. A rule that refuses such mail has another reason than relaying.
func (c *Clients) mayReach(f policy.Facts) bool {
	inbound := hypotheticalMail(unknownClients[0][0], f.Listener, nil)
	inbound.Rcpt = f.Rcpt
	if s := c.simulate(inbound); s.accepted && !s.guessed {
		return true
	}
	f.Rcpt = unknownRecipient()
	if c.hasOwnPermission(f) {
		return true
	}
	f.Sender = inbound.Sender
	f.Helo = inbound.Helo
	return c.hasOwnPermission(f)
}

// hasOwnPermission reports whether the rules accept the mail in f, and would not accept it from an unknown client.
func (c *Clients) hasOwnPermission(f policy.Facts) bool {
	return c.simulate(f).accepted && !c.simulate(fromUnknownClient(f, unknownClients[0][0])).accepted
}
