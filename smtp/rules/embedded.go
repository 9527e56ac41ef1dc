package rules

import (
	"slices"
	"strings"

	"quorumta/mail"
	"quorumta/policy"
)

// embeddedRule stands in for a rule name when a recipient is rejected for a destination in its local part.
const embeddedRule = "(embedded destination)"

// maxEmbedded limits the destinations that are evaluated for one recipient.
const maxEmbedded = 4

// decideEmbedded is Decide for a recipient with an embedded destination. A next hop that trusts us would forward such
// mail, so the rules must accept that destination too.
func decideEmbedded(rules []Rule, input *policy.Input, explain func(Step)) (Outcome, error) {
	before := *input
	o, err := (&evaluator{rules: rules, explain: explain}).decideRecipient(input)
	if err != nil || !o.accepts() {
		return o, err
	}
	rejection, err := checkEmbedded(rules, before)
	if err != nil {
		return Outcome{}, err
	}
	if rejection.Verdict == "" {
		return o, nil
	}
	if explain != nil {
		explain(Step{Rule: embeddedRule, Matched: true, Decision: rejection})
	}
	o.Decision = rejection
	return o, nil
}

// checkEmbedded returns the refusal of a destination in the local part of input.Rcpt, or the zero Decision if the
// client may send to all of them.
func checkEmbedded(rules []Rule, input policy.Input) (policy.Decision, error) {
	denied := policy.Decision{Rule: embeddedRule, Verdict: policy.Reject, Reply: mail.Reply{
		Code: 550, Enhanced: "5.7.1", Text: "Relaying denied: the local part names another destination with %, ! or @",
	}}
	destinations := embeddedDestinations(input.Rcpt.Local)
	trusted := (&Clients{Rcpt: rules}).mayRelayAnywhere(input)
	if !trusted && len(destinations) == 0 {
		return denied, nil
	}
	if trusted {
		// The text may not be meant as an address, as in list-ann%40example.com, so it need not exist.
		input.Queries = policy.NewOfflineCache(input.Queries)
		destinations = slices.DeleteFunc(destinations, func(a mail.Address) bool { return !strings.Contains(a.Domain, ".") })
	}
	for _, to := range destinations {
		x := input
		x.Rcpt = to
		o, err := (&evaluator{rules: rules, hypothetical: true}).decideRecipient(&x)
		switch {
		case err != nil:
			return policy.Decision{}, err
		case o.Verdict == policy.Defer:
			return o.Decision, nil
		case !o.accepts():
			return denied, nil
		}
	}
	return policy.Decision{}, nil
}

// embeddedDestinations returns the addresses to which successive hops may forward mail for a local part. It returns nil
// if they are unpredictable, because the local part is malformed, mixes notations or has too many hops.
func embeddedDestinations(local string) (list []mail.Address) {
	separator := string(local[strings.IndexAny(local, mail.RoutingCharacters)])
	if strings.Count(local, separator) > maxEmbedded || strings.ContainsAny(strings.ReplaceAll(local, separator, ""), mail.RoutingCharacters) {
		return nil
	}
	for strings.Contains(local, separator) {
		var next mail.Address
		next.Local, next.Domain, _ = strings.CutLast(local, separator)
		if separator == "!" {
			next.Domain, next.Local, _ = strings.Cut(local, separator)
		}
		a, err := mail.ParseAddress(next.String())
		if err != nil || a.Domain == "" {
			return nil
		}
		list = append(list, a)
		local = next.Local
	}
	return list
}
