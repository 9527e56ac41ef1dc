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

// conditionFinding returns a finding about the value at a key path. subject is the part of the value that is mistaken.
func conditionFinding(f *config.File, path, subject, message string, isDefect bool) strict.Finding {
	x := f.FindingAt(path, message, "condition", subject)
	x.IsDefect = isDefect
	return x
}

// analyzedExpression is an expression of a configuration, with what depends on it.
type analyzedExpression struct {
	*policy.Analysis
	file         *config.File
	path, source string
	role         expressionRole
}

// finding returns the finding that a part of the expression does not work. negated is set if the condition is true for
// more mail because of it. It is a defect if it disables a protection, or makes a rule accept more mail.
func (s analyzedExpression) finding(subject, message string, negated bool) strict.Finding {
	return conditionFinding(s.file, s.path, subject, message, s.role == roleProtecting || (s.role == rolePermitting && negated))
}

// CheckConditions returns the findings about the expressions of f, its inline lists and the order of its rules.
func CheckConditions(f *config.File, analyzer *policy.Analyzer, o ConditionOptions) (all []strict.Finding) {
	defined := newDefinitions(f, o)
	uses := routerListUses(f)
	for _, e := range f.Expressions() {
		expr := analyzedExpression{analyzer.Analyze(e.Text), f, e.Path, e.Text, defined.roleOf(e.Path, analyzer)}
		if expr.IsFalse() {
			expr.role = roleTuning
		}
		all = append(all, slices.Concat(expr.literalProblems(), expr.conflicts(), defined.problems(expr))...)
		for _, use := range expr.TableUses {
			if list, ok := strings.CutPrefix(use.Table, "lists."); ok {
				uses[list] = append(uses[list], listUse{newOperand(use.Key), expr.role})
			}
		}
	}
	return slices.Concat(slices.Compact(all), listFindings(f, uses), orderFindings(f, analyzer), applicationFindings(f, analyzer), defined.referenceFindings())
}
