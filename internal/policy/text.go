package policy

import (
	"fmt"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"

	"quorumta/internal/policy/taintflow"
)

// Text is a compiled expression of type string, safe for concurrent use. A
// constant is written as an expression too: "archive@corp.example" in quotes.
// Nil is always "".
type Text struct {
	source string
	texts
}

// texts are the programs of an expression for a text: one gives it as it is, the
// other with what comes from facts marked. quick gives it as it is without the interpreter,
// of mail alone; nil where that never can.
type texts struct {
	program, marking *program
	quick            quickText
}

// texts compiles an expression whose result is a string. The error is a Faults.
func (s scope) texts(expr string, groups []string) (texts, error) {
	checked, err := s.check(expr, groups, cel.StringType)
	if err != nil {
		return texts{}, err
	}
	return s.marking(expr, checked)
}

// marking makes both programs of a checked expression.
func (s scope) marking(expr string, checked *cel.Ast) (texts, error) {
	optimizer, err := cel.NewStaticOptimizer(taintflow.Marking{Address: wholeAddress})
	if err != nil {
		return texts{}, Faults{{Line: 1, Column: 1, What: err.Error()}}
	}
	rewritten, issues := optimizer.Optimize(s.env, checked)
	if issues.Err() != nil {
		return texts{}, faultsOf(expr, issues)
	}
	t := texts{quick: s.of.quickText(checked.NativeRep().Expr())}
	if t.program, err = s.program(checked); err == nil {
		t.marking, err = s.program(rewritten)
	}
	return t, err
}

// Text compiles an expression whose result is a string; there must be one. The
// error and groups are those of Condition.
func (e *Env) Text(expr string, groups ...string) (*Text, error) {
	if strings.TrimSpace(expr) == "" {
		return nil, Faults{{Line: 1, Column: 1, What: `expected an expression that returns a string; write '""' for an empty string`}}
	}
	programs, err := e.conditions.texts(expr, groups)
	if err != nil {
		return nil, textAdvice(expr, err)
	}
	return &Text{source: expr, texts: programs}, nil
}

// textAdvice helps who has forgotten the inner quotes, as people do with YAML.
func textAdvice(expr string, err error) error {
	faults, ok := err.(Faults)
	if !ok || strings.ContainsAny(expr, `"'([`) || strings.Contains(faults[len(faults)-1].What, "did you mean") {
		return err
	}
	faults[len(faults)-1].What += `; a string constant needs its own quotes inside the YAML quotes: '"` + expr + `"'`
	return faults
}

// String is the expression as it was written.
func (t *Text) String() string {
	if t == nil {
		return ""
	}
	return t.source
}

// Eval evaluates the expression. An error is a run-time failure: what depends
// on the text is put off (451 4.3.5), never done with another one.
func (t *Text) Eval(f *Facts) (string, error) {
	if t == nil {
		return "", nil
	}
	if t.quick != nil {
		if text, ok := t.quick(f); ok {
			return text, nil
		}
	}
	return evaluate(t.program, t.source, (*activation)(f))
}

// Marked evaluates the expression for a reader to whom characters mean something:
// ParseAddress, Path, Command, a list of addresses. What comes from facts is marked,
// and never means anything but itself. The error is that of Eval.
func (t *Text) Marked(f *Facts) (string, error) {
	if t == nil || t.quick.empty(f) {
		return "", nil
	}
	return evaluate(t.marking, t.source, (*activation)(f))
}

// evaluate runs the program of a text.
func evaluate(p *program, source string, vars cel.Activation) (string, error) {
	value, err := p.eval(vars)
	if err != nil {
		return "", fmt.Errorf("evaluate %q: %w", source, err)
	}
	text, ok := value.(types.String)
	if !ok {
		return "", fmt.Errorf("evaluate %q: the result has type %v, expected a string", source, value.Type())
	}
	return string(text), nil
}
