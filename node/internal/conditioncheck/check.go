// Package conditioncheck finds the parts of a valid configuration's expressions that cannot work as written.
// These are tests that never match, names that nothing defines, list entries that no test can find, and policy rules
// that an earlier rule makes unreachable. Each warning gives a spelling that works.
//
// It reads no table and evaluates no rule. If an expression could be meant as written, it says nothing.
package conditioncheck

import (
	"slices"

	"quorumta/internal/config"
	"quorumta/internal/config/diagnostic"
)

// Options holds what the configuration file does not tell.
type Options struct {
	// ImplicitListeners are the values of client.listener that no entry of listeners defines.
	ImplicitListeners []string
	// HasPeers is set if other nodes, which may have listeners of their own, use the same rules.
	HasPeers bool
}

// finding is a warning about the value at a key path.
type finding struct{ path, message string }

// Find returns the findings about the expressions of f.
func Find(f *config.File, o Options) (all []diagnostic.Finding) {
	for _, x := range findings(f, o) {
		all = append(all, f.DefectAt(x.path, x.message, x.message))
	}
	return all
}

// findings implements Find.
func findings(f *config.File, o Options) (all []finding) {
	defined := newDefinitions(f, o)
	uses := routerListUses(f)
	for _, e := range f.Expressions() {
		s := scan(e.Text)
		for _, message := range slices.Concat(s.literalProblems(), s.contradictions, defined.problems(e.Path, s)) {
			all = append(all, finding{e.Path, message})
		}
		for _, use := range s.listUses {
			uses[use.list] = append(uses[use.list], use.operand)
		}
	}
	return slices.Concat(all, listFindings(f, uses), orderFindings(f))
}
