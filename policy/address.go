package policy

import (
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/interpreter"

	"quorumta/mail"
	"quorumta/policy/taint"
)

// AddressInput holds the variables of address rewriting expressions: address, address.local, address.domain
// and address.address, plus those of Input that are the same for all recipients of a message: client, sender,
// message.size, message.report and vars.
type AddressInput struct {
	*Input
	Address mail.Address
	// fastPathInput is the storage that forFastPath reuses.
	fastPathInput Input
}

// forFastPath returns the facts for the fast path, with the address in Rcpt, where fastStringAccessor expects
// it.
func (f *AddressInput) forFastPath() *Input {
	f.fastPathInput = (Input{})
	if f.Input != nil {
		f.fastPathInput = *f.Input
	}
	f.fastPathInput.Rcpt = f.Address
	return &f.fastPathInput
}

// AddressCondition is a compiled condition over AddressInput, safe for
// concurrent use.
type AddressCondition struct{ condition *Condition }

// AddressCondition compiles a condition on an address. The empty condition is always true. Errors are as for
// Condition.
func (e *Env) AddressCondition(expr string) (*AddressCondition, error) {
	c, err := e.addresses.compileCondition(expr, nil)
	if err != nil {
		return nil, err
	}
	return &AddressCondition{c}, nil
}

// Eval evaluates the condition. Callers must never treat an error as false.
func (c *AddressCondition) Eval(f *AddressInput) (bool, error) {
	if quick := c.condition.fastPath; quick != nil {
		if matched, ok := quick(f.forFastPath()); ok {
			return matched, nil
		}
	}
	return c.condition.eval((*addressActivation)(f))
}

// AddressText is a compiled expression of type string over AddressInput, safe
// for concurrent use.
type AddressText struct {
	source string
	textPrograms
}

// AddressText compiles an expression over AddressInput that returns a string. Errors are as for Text.
func (e *Env) AddressText(expr string) (*AddressText, error) {
	programs, err := e.addresses.compileText(expr, nil)
	if err != nil {
		return nil, addQuotingHint(expr, err)
	}
	return &AddressText{source: expr, textPrograms: programs}, nil
}

// Eval evaluates the expression. Errors are as for Text.Eval.
func (t *AddressText) Eval(f *AddressInput) (string, error) {
	return evalString(t.program, t.source, (*addressActivation)(f))
}

// EvalMarked evaluates the expression with taint markers on untrusted input, like Text.EvalMarked.
func (t *AddressText) EvalMarked(f *AddressInput) (string, error) {
	if t.fastPath != nil && t.fastPath.isEmpty(f.forFastPath()) {
		return "", nil
	}
	return evalString(t.markingProgram, t.source, (*addressActivation)(f))
}

// Constant returns the result of an expression that needs no variable or lookup, and false for any other.
func (t *AddressText) Constant() (string, bool) {
	if t.program.hasLookups {
		return "", false
	}
	text, err := evalString(t.program, t.source, interpreter.EmptyActivation())
	return text, err == nil
}

// addressVariables returns the variables that AddressInput provides.
func addressVariables() []variable {
	list := []variable{
		{"address", cel.StringType},
		{"address.local", cel.StringType},
		{"address.domain", cel.StringType},
		{"address.address", cel.StringType},
	}
	for _, v := range inputVariables {
		group, _, _ := strings.Cut(v.name, ".")
		if slices.Contains([]string{"client", "sender", "message", taint.VarsVariable}, group) &&
			v.name != "message.recipients" && v.name != "message.rcpt_commands" {
			list = append(list, v)
		}
	}
	return list
}

type addressActivation AddressInput

// ResolveName implements interpreter.Activation.
func (f *addressActivation) ResolveName(name string) (any, bool) {
	if name == "address" || strings.HasPrefix(name, "address.") {
		return addressPart(f.Address, name), true
	}
	return (*activation)(f.Input).ResolveName(name)
}

// Parent implements interpreter.Activation.
func (f *addressActivation) Parent() interpreter.Activation { return nil }
