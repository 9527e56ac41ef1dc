package policy

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types/ref"

	"quorumta/internal/memo"
)

// A change of the configuration creates an Env for each of its steps. They share the parsing and the type checks, which
// are most of the cost of an expression.

// expressionKind says how an expression is compiled.
type expressionKind uint8

const (
	conditionKind expressionKind = iota
	textKind
	printableKind
	// syntaxKind is only parsed, and macroKind is also expanded.
	syntaxKind
	macroKind
)

// expressionKey holds everything that determines a checkedExpression.
type expressionKey struct {
	// declarations is that of the scope, or zero if the expression is only parsed.
	declarations   memo.Digest
	kind           expressionKind
	source, groups string
}

// checkedExpression is the immutable form of an expression. It refers to no Env, and so keeps no table in memory.
type checkedExpression struct {
	tree *ast.AST
	// sets lists the IDs of the references to networks and lists, whose values belong to an Env.
	sets []int64
	// isCheap is set if the expression needs no cost limit.
	isCheap bool
	// marking is the form with taint markers of an expression that yields text.
	marking *checkedExpression
}

// maxRetained limits the expressions that an Env keeps alive, because tables can supply further ones.
const maxRetained = 100_000

// retainedExpressions keeps the expressions of an Env alive, so that the next configuration compiles only what has changed.
type retainedExpressions struct {
	shared *memo.Cache[expressionKey, checkedExpression]
	mu     sync.Mutex
	byKey  map[expressionKey]*checkedExpression
}

// get returns the shared expression for a key, or else the result of check.
func (r *retainedExpressions) get(key expressionKey, check func() (*checkedExpression, error)) (*checkedExpression, error) {
	x, err := r.shared.Get(key, check)
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byKey == nil {
		r.byKey = map[expressionKey]*checkedExpression{}
	}
	if len(r.byKey) < maxRetained {
		r.byKey[key] = x
	}
	return x, nil
}

// declarationsOf returns the digest of a scope with these names. The members of networks and lists do not count.
func declarationsOf(names []string, n Names) memo.Digest {
	return sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", slices.Sorted(slices.Values(names)), n.Hostname, n.Zone, n.Environment))
}

// shared returns the checked form of an expression in this scope. It calls check unless a scope with the same declarations
// has done so.
func (s scope) shared(kind expressionKind, expr string, groups []string, check func() (*checkedExpression, error)) (*checkedExpression, error) {
	return s.owner.retained.get(expressionKey{s.declarations, kind, expr, strings.Join(groups, " ")}, check)
}

// detach converts an expression that has been checked in this scope. It takes over the syntax tree.
func (s scope) detach(checked *cel.Ast) *checkedExpression {
	x := &checkedExpression{tree: checked.NativeRep(), isCheap: s.isCheap(checked)}
	references := x.tree.ReferenceMap()
	for id, reference := range references {
		switch reference.Value.(type) {
		case *netValue, *listValue:
			references[id] = ast.NewIdentReference(reference.Name, nil)
			x.sets = append(x.sets, id)
		}
	}
	return x
}

// attach returns the syntax tree of x with the networks and lists of e.
func (e *Env) attach(x *checkedExpression) *ast.AST {
	if len(x.sets) == 0 {
		return x.tree
	}
	references := maps.Clone(x.tree.ReferenceMap())
	for _, id := range x.sets {
		name := references[id].Name
		references[id] = ast.NewIdentReference(name, e.sets[name])
	}
	return ast.NewCheckedAST(x.tree, x.tree.TypeMap(), references)
}

// declareSet returns the declaration of a network or a list.
func (e *Env) declareSet(name string, t *cel.Type, value ref.Val) cel.EnvOption {
	if e.sets == nil {
		e.sets = map[string]ref.Val{}
	}
	e.sets[name] = value
	return cel.Constant(name, t, value)
}

// parse returns the shared syntax tree of an expression, which must not be modified. kind is syntaxKind or macroKind. It
// reports false for a syntax error.
func (e *Env) parse(kind expressionKind, source string) (*ast.AST, bool) {
	x, _ := e.retained.get(expressionKey{kind: kind, source: source}, func() (*checkedExpression, error) { // it cannot fail
		parse := parseWithoutMacros
		if kind == macroKind {
			parse = e.parseWithMacros
		}
		if tree, ok := parse(source); ok {
			return &checkedExpression{tree: tree}, nil
		}
		return &checkedExpression{}, nil
	})
	return x.tree, x.tree != nil
}
