package policy

import (
	"fmt"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"

	"quorumta/policy/taint"
)

// Text is a compiled string expression, safe for concurrent use. A constant is an expression too, and needs
// quotes: "archive@corp.example". A nil Text evaluates to "".
type Text struct {
	source string
	textPrograms
}

// textPrograms holds the compiled forms of a string expression. program returns the plain string, and marking
// the string with taint markers. quick is the fast path for the plain string, or nil.
type textPrograms struct {
	program, markingProgram *program
	fastPath                fastText
}

// compileText compiles an expression that returns a string. The error is a CompileErrors.
func (s scope) compileText(expr string, groups []string) (textPrograms, error) {
	return s.compilePrograms(textKind, expr, groups, func() (*cel.Ast, error) { return s.check(expr, groups, cel.StringType) })
}

// compilePrograms builds the plain, marking and fast-path forms of an expression, which check validates.
func (s scope) compilePrograms(kind expressionKind, expr string, groups []string, check func() (*cel.Ast, error)) (textPrograms, error) {
	x, err := s.shared(kind, expr, groups, func() (*checkedExpression, error) {
		checked, err := check()
		if err != nil {
			return nil, err
		}
		return s.detachWithMarking(expr, checked)
	})
	if err != nil {
		return textPrograms{}, err
	}
	t := textPrograms{fastPath: s.owner.compileFastText(x.tree.Expr())}
	t.program, err = s.compileProgram(x)
	if err == nil {
		t.markingProgram, err = s.compileProgram(x.marking)
	}
	return t, err
}

// detachWithMarking is like detach, and adds the form with taint markers.
func (s scope) detachWithMarking(expr string, checked *cel.Ast) (*checkedExpression, error) {
	optimizer, err := cel.NewStaticOptimizer(taint.Optimizer{IsAddress: isWholeAddress})
	if err != nil {
		return nil, CompileErrors{{Line: 1, Column: 1, Message: err.Error()}}
	}
	rewritten, issues := optimizer.Optimize(s.env, checked)
	if issues.Err() != nil {
		return nil, compileErrorsOf(expr, issues)
	}
	x := s.detach(checked)
	x.marking = s.detach(rewritten)
	return x, nil
}

// Text compiles a non-empty expression that returns a string. Errors and groups are as for Condition.
func (e *Env) Text(expr string, groups ...string) (*Text, error) {
	if strings.TrimSpace(expr) == "" {
		return nil, CompileErrors{{Line: 1, Column: 1, Message: `expected an expression that returns a string; write '""' for an empty string`}}
	}
	programs, err := e.conditions.compileText(expr, groups)
	if err != nil {
		return nil, addQuotingHint(expr, err)
	}
	return &Text{source: expr, textPrograms: programs}, nil
}

// addQuotingHint adds a hint to err if expr looks like a string constant without its inner quotes, a common
// mistake in YAML.
func addQuotingHint(expr string, err error) error {
	errs, ok := err.(CompileErrors)
	if !ok || strings.ContainsAny(expr, `"'([`) || errs[len(errs)-1].HasSuggestion {
		return err
	}
	errs[len(errs)-1].Message += `; a string constant needs its own quotes inside the YAML quotes: '"` + expr + `"'`
	return errs
}

// String returns the source of the expression.
func (t *Text) String() string {
	if t == nil {
		return ""
	}
	return t.source
}

// Eval evaluates the expression. On an error, callers must defer the operation (451 4.3.5) and never
// substitute another value.
func (t *Text) Eval(f *Input) (string, error) {
	if t == nil {
		return "", nil
	}
	if t.fastPath != nil {
		if text, ok := t.fastPath(f); ok {
			return text, nil
		}
	}
	return evalString(t.program, t.source, (*activation)(f))
}

// EvalMarked is like Eval, but puts taint markers on untrusted input so that it is never interpreted as syntax.
// Use it for results that go to ParseAddress, ParseAddresses, Path or SafeCommand.
func (t *Text) EvalMarked(f *Input) (string, error) {
	if t == nil || t.fastPath.isEmpty(f) {
		return "", nil
	}
	return evalString(t.markingProgram, t.source, (*activation)(f))
}

// evalString runs a program that must return a string.
func evalString(p *program, source string, vars cel.Activation) (string, error) {
	value, err := p.eval(vars)
	if err != nil {
		return "", fmt.Errorf("cannot evaluate %q: %w", source, err)
	}
	text, ok := value.(types.String)
	if !ok {
		return "", fmt.Errorf("cannot evaluate %q: the result has type %v, expected a string", source, value.Type())
	}
	return string(text), nil
}
