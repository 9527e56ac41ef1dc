package policy

import (
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/interpreter"

	"quorumta/internal/policy/taintflow"
	"quorumta/mail"
)

// AddressFacts is what expressions see that rewrite addresses: address, address.local,
// address.domain and address.address, and of the Facts what is the same for all
// recipients of a message: client, sender, message.size and message.report, and vars.
type AddressFacts struct {
	*Facts
	Address mail.Address
	// quick is the memory of forQuick.
	quick Facts
}

// forQuick are the facts as quickTextFact wants them.
func (f *AddressFacts) forQuick() *Facts {
	if f.quick = (Facts{}); f.Facts != nil {
		f.quick = *f.Facts
	}
	f.quick.Rcpt = f.Address
	return &f.quick
}

// AddressCondition is a compiled condition over AddressFacts, safe for
// concurrent use.
type AddressCondition struct{ condition *Condition }

// AddressCondition compiles a condition about an address; the empty one is
// always true. The error is as that of Condition.
func (e *Env) AddressCondition(expr string) (*AddressCondition, error) {
	c, err := e.addresses.condition(expr, nil)
	if err != nil {
		return nil, err
	}
	return &AddressCondition{c}, nil
}

// Eval evaluates the condition; an error is never to be taken for false.
func (c *AddressCondition) Eval(f *AddressFacts) (bool, error) {
	if quick := c.condition.quick; quick != nil {
		if holds, ok := quick(f.forQuick()); ok {
			return holds, nil
		}
	}
	return c.condition.eval((*addressActivation)(f))
}

// AddressText is a compiled expression of type string over AddressFacts, safe
// for concurrent use.
type AddressText struct {
	source string
	texts
}

// AddressText compiles an expression whose result is a string. The error is as
// that of Text.
func (e *Env) AddressText(expr string) (*AddressText, error) {
	programs, err := e.addresses.texts(expr, nil)
	if err != nil {
		return nil, textAdvice(expr, err)
	}
	return &AddressText{source: expr, texts: programs}, nil
}

// Eval evaluates the expression; an error is a run-time failure, as that of
// Text.
func (t *AddressText) Eval(f *AddressFacts) (string, error) {
	return evaluate(t.program, t.source, (*addressActivation)(f))
}

// Marked evaluates the expression with what comes from facts marked, as that of
// Text.
func (t *AddressText) Marked(f *AddressFacts) (string, error) {
	if t.quick != nil && t.quick.empty(f.forQuick()) {
		return "", nil
	}
	return evaluate(t.marking, t.source, (*addressActivation)(f))
}

// addressVariables are the names of AddressFacts.
func addressVariables() []variable {
	list := []variable{
		{"address", cel.StringType},
		{"address.local", cel.StringType},
		{"address.domain", cel.StringType},
		{"address.address", cel.StringType},
	}
	for _, v := range factVariables {
		group, _, _ := strings.Cut(v.name, ".")
		if slices.Contains([]string{"client", "sender", "message", taintflow.Vars}, group) && v.name != "message.recipients" {
			list = append(list, v)
		}
	}
	return list
}

type addressActivation AddressFacts

// ResolveName implements interpreter.Activation.
func (f *addressActivation) ResolveName(name string) (any, bool) {
	if name == "address" || strings.HasPrefix(name, "address.") {
		return addressPart(f.Address, name), true
	}
	return (*activation)(f.Facts).ResolveName(name)
}

// Parent implements interpreter.Activation.
func (f *addressActivation) Parent() interpreter.Activation { return nil }
