// Package conditioncheck finds the parts of a valid configuration's expressions that cannot work as written.
// These are tests that never match, names that nothing defines, list entries that no test can find, and policy rules
// that an earlier rule makes unreachable. Each finding gives a spelling that works.
//
// It reads no table and evaluates no rule. If an expression could be meant as written, it says nothing. A finding is a
// defect if the expression protects mail or decides where it goes.
package conditioncheck

import (
	"slices"
	"strings"

	"quorumta/internal/config"
	"quorumta/internal/config/diagnostic"
	"quorumta/internal/policy"
)

// Options holds what the configuration file does not tell.
type Options struct {
	// ImplicitListeners are the values of client.listener that no entry of listeners defines.
	ImplicitListeners []string
	// HasPeers is set if other nodes, which may have listeners of their own, use the same rules.
	HasPeers bool
}

// finding is a mistake in the value at a key path.
type finding struct {
	path, message string
	// subject is the part of the value that is mistaken.
	subject string
	harmful bool
}

// mistake is a part of an expression that does not work.
type mistake struct {
	message, subject string
	// negated is set if the condition is true for more mail because of it.
	negated bool
	// mayBeIntended is set if it is never a defect.
	mayBeIntended bool
}

// Find returns the findings about the expressions of f, which z analyzes.
func Find(f *config.File, z *policy.Analyzer, o Options) (all []diagnostic.Finding) {
	for _, x := range findings(f, z, o) {
		located := f.FindingAt(x.path, x.message, "condition", x.subject)
		located.Harmful = x.harmful
		all = append(all, located)
	}
	return all
}

// findings implements Find.
func findings(f *config.File, z *policy.Analyzer, o Options) (all []finding) {
	defined := newDefinitions(f, o)
	uses := routerListUses(f)
	for _, e := range f.Expressions() {
		s := summary{z.Analyze(e.Text), e.Text}
		stakes := defined.stakesOf(e.Path, z)
		if s.IsFalse() {
			stakes = tunes
		}
		for _, m := range slices.Concat(s.literalProblems(), s.conflicts(), defined.problems(e.Path, s)) {
			harmful := !m.mayBeIntended && (stakes == protects || (stakes == permits && m.negated))
			all = append(all, finding{e.Path, m.message, m.subject, harmful})
		}
		for _, use := range s.TableUses {
			if list, ok := strings.CutPrefix(use.Table, "lists."); ok {
				uses[list] = append(uses[list], listUse{newOperand(use.Key), stakes})
			}
		}
	}
	return slices.Concat(slices.Compact(all), listFindings(f, uses), orderFindings(f, z))
}

// every reports whether all elements of a list satisfy f.
func every[T any](list []T, f func(T) bool) bool {
	return !slices.ContainsFunc(list, func(x T) bool { return !f(x) })
}
