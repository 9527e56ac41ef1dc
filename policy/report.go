package policy

import (
	"strings"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/ext"
	"cel.dev/cel-go/interpreter"

	"quorumta/policy/taint"
)

// ReportInput holds the variables of conditions on DSNs: client, sender, rcpt and message.size as in Input;
// message.age; message.bulk; header, with the original message's fields by lowercase name; report ("failure",
// "delay" or "success"); error (the name of the error kind); reply.code and reply.text.
type ReportInput struct {
	Input
	Age time.Duration
	// Header holds the unfolded header fields by lowercase name. Repeated fields are joined with ", ".
	Header map[string]string
	Report string
	Error  string
	Code   int
	Text   string
}

// IsBulk reports whether the message is list, bulk or automatic mail, whose sender needs no delay warning (RFC
// 3834, section 2; RFC 2369; RFC 2919).
func (f *ReportInput) IsBulk() bool {
	for _, name := range []string{"list-id", "list-post", "list-help", "list-subscribe", "list-unsubscribe"} {
		if f.Header[name] != "" {
			return true
		}
	}
	precedence := strings.ToLower(strings.TrimSpace(f.Header["precedence"]))
	auto := strings.ToLower(strings.TrimSpace(f.Header["auto-submitted"]))
	return precedence == "bulk" || precedence == "list" || precedence == "junk" || (auto != "" && auto != "no")
}

// ReportCondition is a compiled expression over ReportInput, safe for concurrent
// use. Nil is always true.
type ReportCondition struct{ condition *Condition }

// ReportCondition compiles a condition on a DSN. The empty condition is always true. Errors are as for
// Condition.
func (e *Env) ReportCondition(expr string) (*ReportCondition, error) {
	c, err := e.reports.compileCondition(expr, nil)
	if err != nil {
		return nil, err
	}
	return &ReportCondition{c}, nil
}

// Eval evaluates the condition. Callers must never treat an error as false.
func (c *ReportCondition) Eval(f *ReportInput) (bool, error) {
	if c == nil {
		return true, nil
	}
	return c.condition.eval((*reportActivation)(f))
}

// reportVariables lists the variables that reportActivation resolves.
var reportVariables = []variable{
	{"client.ip", ext.IPType},
	{"client.name", cel.StringType},
	{"client.helo", cel.StringType},
	{"client.login", cel.StringType},
	{"client.listener", cel.StringType},
	{"sender", cel.StringType},
	{"sender.local", cel.StringType},
	{"sender.domain", cel.StringType},
	{"sender.address", cel.StringType},
	{"rcpt", cel.StringType},
	{"rcpt.local", cel.StringType},
	{"rcpt.domain", cel.StringType},
	{"rcpt.address", cel.StringType},
	{"message.size", cel.IntType},
	{"message.age", cel.DurationType},
	{"message.bulk", cel.BoolType},
	{"header", cel.MapType(cel.StringType, cel.StringType)},
	{"report", cel.StringType},
	{"error", cel.StringType},
	{"reply.code", cel.IntType},
	{"reply.text", cel.StringType},
	{taint.VarsVariable, cel.MapType(cel.StringType, cel.StringType)},
}

type reportActivation ReportInput

// ResolveName implements interpreter.Activation.
func (f *reportActivation) ResolveName(name string) (any, bool) {
	switch name {
	case "message.age":
		return types.Duration{Duration: f.Age}, true
	case "message.bulk":
		return types.Bool((*ReportInput)(f).IsBulk()), true
	case "header":
		return types.NewStringStringMap(types.DefaultTypeAdapter, f.Header), true
	case "report":
		return types.String(f.Report), true
	case "error":
		return types.String(f.Error), true
	case "reply.code":
		return types.Int(f.Code), true
	case "reply.text":
		return types.String(f.Text), true
	}
	return (*activation)(&f.Input).ResolveName(name)
}

// Parent implements interpreter.Activation.
func (f *reportActivation) Parent() interpreter.Activation { return nil }
