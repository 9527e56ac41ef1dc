package retry

import (
	"slices"
	"strings"

	"quorumta/policy"
)

// RuleResult is the result of matching one rule against an error.
type RuleResult struct {
	Rule    string `json:"rule"`
	Verdict string `json:"verdict"`
	Reason  string `json:"why,omitempty"`
}

// The values of RuleResult.Verdict. RuleMatched is a match, and RuleSkipped is no match.
const (
	RuleMatched = "fits"
	RuleSkipped = "passes"
	// RuleFailed means that the condition failed to evaluate, so the default schedule applies.
	RuleFailed = "fails"
)

// Explain returns the result of each rule for e, up to the first that matches or fails to evaluate.
func (r *Rules) Explain(e Error) (all []RuleResult) {
	for i := range r.rules {
		match := r.rules[i].match(&e)
		all = append(all, match)
		if match.Verdict != RuleSkipped {
			break
		}
	}
	return all
}

// match checks the rule's error patterns and condition against e.
func (rule *Rule) match(e *Error) RuleResult {
	if len(rule.Errors) > 0 && !slices.ContainsFunc(rule.Errors, func(p Pattern) bool { return p.matches(e) }) {
		return RuleResult{rule.Name, RuleSkipped, rule.errorMismatchReason()}
	}
	matches, err := rule.If.Eval(&policy.Input{Sender: e.Sender, Rcpt: e.Recipient})
	switch {
	case err != nil:
		return RuleResult{rule.Name, RuleFailed, "if: " + err.Error()}
	case matches:
		return RuleResult{Rule: rule.Name, Verdict: RuleMatched}
	}
	return RuleResult{rule.Name, RuleSkipped, "if: " + rule.If.String() + " is false"}
}

// errorMismatchReason returns an explanation that lists the errors the rule applies to.
func (rule *Rule) errorMismatchReason() string {
	var names []string
	for _, p := range rule.Errors {
		names = append(names, p.name)
	}
	return "errors: the rule applies only to " + strings.Join(names, ", ")
}
