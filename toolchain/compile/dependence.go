package compile

import (
	"slices"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/policy"
)

// TestsClient reports whether a condition depends on the client, directly or through a variable that a rule sets.
func TestsClient(f *config.File, condition string) bool { return dependsOn(f, condition, "client") }

// dependsOn reports whether an expression uses a group of variables such as "rcpt", or a variable that is derived from it.
func dependsOn(f *config.File, expr, group string) bool {
	analysis := f.Env().NewAnalyzer().Analyze(expr)
	return analysis.Uses(group) || (analysis.Uses("vars") && usesVariable(analysis, derivedVariables(f, group)))
}

// derivedVariables returns the names of the variables that policy rules set depending on a group of variables.
func derivedVariables(f *config.File, group string) (names []string) {
	z := f.Env().NewAnalyzer()
	for _, r := range slices.Concat(f.Policy.Connect, f.Policy.RCPT, f.Policy.Content) {
		depends := func(expr string) bool {
			analysis := z.Analyze(expr)
			return analysis.Uses(group) || usesVariable(analysis, names)
		}
		if len(r.Set) > 0 && slices.ContainsFunc(ruleExpressions(&r), depends) {
			names = append(names, r.VariableNames()...)
		}
	}
	return names
}

// usesVariable reports whether an expression reads one of the named variables.
func usesVariable(analysis *policy.Analysis, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return analysis.Uses("vars." + name) })
}

// ruleExpressions returns the expressions that decide a rule's verdict and the variables that it sets.
func ruleExpressions(r *value.Rule) []string {
	all := []string{r.If, r.Verdict}
	for _, name := range r.VariableNames() {
		all = append(all, policy.TemplateExpressions(r.Set[name])...)
	}
	return all
}
