package policy

import (
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/interpreter"
)

// LoginText is a compiled string expression about a login attempt, with the variables login, login.local and
// login.domain. It is safe for concurrent use.
type LoginText struct {
	source string
	textPrograms
}

// loginNames lists the variables of a LoginText, in addition to the configured names.
var loginNames = []string{"login", "login.local", "login.domain"}

// LoginText compiles an expression about a login attempt. Errors are as for Text.
func (e *Env) LoginText(expr string) (*LoginText, error) {
	s := e.conditions
	var variables []cel.EnvOption
	for _, name := range loginNames {
		variables = append(variables, cel.Variable(name, cel.StringType))
	}
	var err error
	s.env, err = s.env.Extend(variables...)
	if err != nil {
		return nil, err
	}
	s.names = slices.Concat(s.names, loginNames)
	programs, err := s.compileText(expr, []string{"login"})
	if err != nil {
		return nil, addQuotingHint(expr, err)
	}
	return &LoginText{source: expr, textPrograms: programs}, nil
}

// Eval evaluates the expression for Input.Login, which must be lowercase. An error is a temporary failure: it
// is unknown whether the user may log in.
func (t *LoginText) Eval(input *Input) (string, error) {
	return evalString(t.program, t.source, (*loginActivation)(input))
}

type loginActivation Input

// ResolveName implements interpreter.Activation.
func (f *loginActivation) ResolveName(name string) (any, bool) {
	local, domain, _ := strings.CutLast(f.Login, "@")
	switch name {
	case "login":
		return types.String(f.Login), true
	case "login.local":
		return types.String(local), true
	case "login.domain":
		return types.String(domain), true
	}
	return (*activation)(f).ResolveName(name)
}

// Parent implements interpreter.Activation.
func (f *loginActivation) Parent() interpreter.Activation { return nil }
