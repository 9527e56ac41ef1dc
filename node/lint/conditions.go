package lint

import (
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/policy"
)

// ConditionOptions holds what the configuration file does not tell.
type ConditionOptions struct {
	// ImplicitListeners are the values of client.listener that no entry of listeners defines.
	ImplicitListeners []string
	// HasPeers is set if other nodes, which may have listeners of their own, use the same rules.
	HasPeers bool
}

// conditionFinding is a mistake in the value at a key path.
type conditionFinding struct {
	path, message string
	// subject is the part of the value that is mistaken.
	subject  string
	isDefect bool
}

// expressionError is a part of an expression that does not work.
type expressionError struct {
	message, subject string
	// negated is set if the condition is true for more mail because of it.
	negated bool
	// mayBeIntended is set if it is never a defect.
	mayBeIntended bool
}

// CheckConditions returns the findings about the expressions of f.
func CheckConditions(f *config.File, analyzer *policy.Analyzer, o ConditionOptions) (all []strict.Finding) {
	for _, x := range conditionFindings(f, analyzer, o) {
		located := f.FindingAt(x.path, x.message, "condition", x.subject)
		located.IsDefect = x.isDefect
		all = append(all, located)
	}
	return all
}

// conditionFindings returns the findings about the expressions of f, its inline lists and the order of its rules.
func conditionFindings(f *config.File, analyzer *policy.Analyzer, o ConditionOptions) (all []conditionFinding) {
	defined := newDefinitions(f, o)
	uses := routerListUses(f)
	for _, e := range f.Expressions() {
		expr := analyzedExpression{analyzer.Analyze(e.Text), e.Text}
		role := defined.roleOf(e.Path, analyzer)
		if expr.IsFalse() {
			role = roleTuning
		}
		for _, problem := range slices.Concat(expr.literalProblems(), expr.conflicts(), defined.problems(e.Path, expr)) {
			// A problem is a defect if it disables a protection, or makes a rule accept more mail.
			isDefect := !problem.mayBeIntended && (role == roleProtecting || (role == rolePermitting && problem.negated))
			all = append(all, conditionFinding{e.Path, problem.message, problem.subject, isDefect})
		}
		for _, use := range expr.TableUses {
			if list, ok := strings.CutPrefix(use.Table, "lists."); ok {
				uses[list] = append(uses[list], listUse{newOperand(use.Key), role})
			}
		}
	}
	return slices.Concat(slices.Compact(all), listFindings(f, uses), orderFindings(f, analyzer), applicationFindings(f, analyzer), defined.referenceFindings())
}
