package policy

import (
	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/interpreter"
)

// SiteInput holds the variables of conditions on a destination: site.key, site.hosts, site.address (the source
// address), and router and rcpt.domain of the first mail sent there.
type SiteInput struct {
	Key     string
	Hosts   []string
	Address string
	Router  string
	Domain  string
}

// SiteCondition is a compiled condition over SiteInput, safe for concurrent use.
type SiteCondition struct{ condition *Condition }

// SiteCondition compiles a condition on a destination. The empty condition is always true. Errors are as for
// Condition.
func (e *Env) SiteCondition(expr string) (*SiteCondition, error) {
	c, err := e.sites.compileCondition(expr, nil)
	if err != nil {
		return nil, err
	}
	return &SiteCondition{c}, nil
}

// Eval evaluates the condition. Callers must never treat an error as false.
func (c *SiteCondition) Eval(f *SiteInput) (bool, error) {
	return c.condition.eval((*siteActivation)(f))
}

// siteVariables lists the variables that siteActivation resolves.
var siteVariables = []variable{
	{"site.key", cel.StringType},
	{"site.hosts", cel.ListType(cel.StringType)},
	{"site.address", cel.StringType},
	{"router", cel.StringType},
	{"rcpt.domain", cel.StringType},
}

type siteActivation SiteInput

// ResolveName implements interpreter.Activation.
func (f *siteActivation) ResolveName(name string) (any, bool) {
	switch name {
	case "site.key":
		return types.String(f.Key), true
	case "site.hosts":
		return types.NewStringList(types.DefaultTypeAdapter, f.Hosts), true
	case "site.address":
		return types.String(f.Address), true
	case "router":
		return types.String(f.Router), true
	case "rcpt.domain":
		return types.String(f.Domain), true
	}
	return nil, false
}

// Parent implements interpreter.Activation.
func (f *siteActivation) Parent() interpreter.Activation { return nil }
