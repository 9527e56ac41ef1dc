package policy

import (
	"fmt"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/cost"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"quorumta/internal/textfile"
)

const (
	// maxUnmeteredCost is the estimated cost, in CEL's units, up to which an expression runs without a cost
	// limit: some tens of microseconds at worst.
	maxUnmeteredCost = 20_000
	// maxCost aborts a metered expression after some milliseconds.
	maxCost = 1_000_000
	// assumedStringLen is the string length that cost estimates assume: an address has at most 254 octets, a host name
	// 255.
	assumedStringLen = 256
	// assumedListLen is the list length that cost estimates assume.
	assumedListLen = 1000
)

// Condition is a compiled expression of type bool, safe for concurrent use.
// Nil is always true.
type Condition struct {
	source  string
	program *program // nil for the empty expression
	// fastPath is the fast path that avoids the interpreter, or nil if the expression has none.
	fastPath fastBool
}

// program is a compiled expression.
type program struct {
	cel cel.Program
	env *Env
	// hasLookups reports whether the expression refers to a table or a slow query.
	hasLookups bool
}

// eval runs the program with the given variables.
func (p *program) eval(vars cel.Activation) (ref.Val, error) {
	if p.hasLookups {
		return p.evalWithLookups(vars)
	}
	value, _, err := p.cel.Eval(vars)
	return value, err
}

// Condition compiles a boolean expression. The empty expression is always true. The error is a CompileErrors, with
// positions within the expression.
//
// If groups are given, such as "sender" and "rcpt", the expression may use only variables of those groups and
// names defined by the configuration or by rules. The group "asked" allows the queries that are reserved for
// policy rules, such as rcpt.known, rcpt.refusal, dns.takes_mail and dnsbl.
func (e *Env) Condition(expr string, groups ...string) (*Condition, error) {
	return e.conditions.compileCondition(expr, groups)
}

// String returns the source of the expression.
func (c *Condition) String() string {
	if c == nil {
		return ""
	}
	return c.source
}

// Eval evaluates the condition. An error is a run-time failure (451 4.3.5), which callers must never treat as
// false.
func (c *Condition) Eval(f *Input) (bool, error) {
	if c != nil && c.fastPath != nil {
		if matched, ok := c.fastPath(f); ok {
			return matched, nil
		}
	}
	return c.eval((*activation)(f))
}

// eval evaluates the condition with the interpreter.
func (c *Condition) eval(vars cel.Activation) (bool, error) {
	if c == nil || c.program == nil {
		return true, nil
	}
	value, err := c.program.eval(vars)
	if err != nil {
		return false, fmt.Errorf("cannot evaluate %q: %w", c.source, err)
	}
	result, ok := value.(types.Bool)
	if !ok {
		return false, fmt.Errorf("cannot evaluate %q: the result has type %v, expected a boolean", c.source, value.Type())
	}
	return bool(result), nil
}

// compileCondition compiles a boolean expression in this scope.
func (s scope) compileCondition(expr string, groups []string) (*Condition, error) {
	c := &Condition{source: expr}
	if strings.TrimSpace(expr) == "" {
		return c, nil
	}
	x, err := s.shared(conditionKind, expr, groups, func() (*checkedExpression, error) {
		checked, err := s.check(expr, groups, cel.BoolType)
		if err != nil {
			return nil, err
		}
		return s.detach(checked), nil
	})
	if err != nil {
		return nil, err
	}
	c.fastPath = s.owner.compileFastCondition(x.tree.Expr())
	c.program, err = s.compileProgram(x)
	return c, err
}

// check parses and type-checks an expression, and normalizes its comparisons. The result must have type want,
// unless that is nil. The error is a CompileErrors.
func (s scope) check(expr string, groups []string, want *cel.Type) (*cel.Ast, error) {
	expr = string(textfile.NormalizeUnquotedSpaces([]byte(expr))) // it may have been pasted from a web page
	parsed, issues := s.env.Parse(expr)
	if issues.Err() != nil {
		return nil, compileErrorsOf(expr, issues)
	}
	if errs := s.checkNames(parsed, groups); len(errs) > 0 {
		return nil, errs
	}
	checked, issues := s.env.Check(parsed)
	if issues.Err() != nil {
		return nil, compileErrorsOf(expr, issues)
	}
	if t := checked.OutputType(); want != nil && !t.IsExactType(want) {
		return nil, CompileErrors{{Line: 1, Column: 1, Message: describeWrongResultType(cel.FormatCELType(t), cel.FormatCELType(want))}}
	}
	return s.normalizeComparisons(expr, checked)
}

// compileProgram builds the program for a checked expression, with a cost limit unless it is provably cheap.
func (s scope) compileProgram(x *checkedExpression) (*program, error) {
	options := []cel.ProgramOption{cel.EvalOptions(cel.OptOptimize)}
	if !x.isCheap {
		options = append(options, cel.CostLimit(maxCost))
	}
	p, err := s.env.PlanProgram(s.owner.attach(x), options...)
	if err != nil {
		return nil, CompileErrors{{Line: 1, Column: 1, Message: explainTypeError(err.Error())}}
	}
	return &program{p, s.owner, needsLookup(x.tree.Expr())}, nil
}

// isCheap reports whether the estimated cost is low enough to skip metering, which doubles the evaluation
// time.
func (s scope) isCheap(checked *cel.Ast) bool {
	estimate, err := s.env.EstimateCost(checked, sizeEstimator{})
	return err == nil && estimate.Max <= maxUnmeteredCost
}

// sizeEstimator gives CEL's cost estimate the assumed sizes of variables and the costs of our functions.
type sizeEstimator struct{}

// EstimateSize implements cost.Estimator.
func (sizeEstimator) EstimateSize(element cost.AstNode) *cost.SizeEstimate {
	if len(element.Path()) == 0 {
		return nil
	}
	if element.Type().Kind() == types.ListKind {
		return &cost.SizeEstimate{Max: assumedListLen}
	}
	return &cost.SizeEstimate{Max: assumedStringLen}
}

// EstimateCallCost implements cost.Estimator. It estimates the cost of membership tests and external queries, and
// returns nil for other calls, to which CEL's defaults apply.
func (sizeEstimator) EstimateCallCost(function, overload string, _ *cost.AstNode, _ []cost.AstNode) *cost.CallEstimate {
	switch {
	case overload == "ip_in_net" || overload == "text_in_names":
		return &cost.CallEstimate{Min: 1, Max: 10}
	case strings.HasSuffix(overload, "_in_table"):
		return &cost.CallEstimate{Min: 1, Max: 100}
	case strings.HasPrefix(overload, "table_") || strings.HasPrefix(overload, "dnsbl_") || overload == "policy_service_text":
		return &cost.CallEstimate{Min: 1, Max: 100, ResultSize: &cost.SizeEstimate{Max: assumedStringLen}}
	}
	return nil
}
