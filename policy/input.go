package policy

import (
	"net/netip"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/ext"
	"cel.dev/cel-go/interpreter"
	"go.opentelemetry.io/otel/trace"

	"quorumta/mail"
	"quorumta/policy/taint"
)

// Input holds the values of the policy variables. inputVariables lists their names, and the manual describes
// them. Domains are lowercase.
type Input struct {
	ClientIP   netip.Addr
	ClientName string
	Helo       string
	Login      string
	TLS        bool
	Listener   string
	Sender     mail.Address
	Rcpt       mail.Address
	// Prefix and Suffix are the parts that a router removed from Rcpt's local-part. Data is the router's
	// address_data, and may contain taint markers.
	Prefix, Suffix, Data string
	// Size is the size that the client declared, or the actual size. It is 0 if unknown.
	Size int64
	// Recipients is the number of recipients accepted so far.
	Recipients int
	// RcptCommands is the number of RCPT commands in the transaction so far, accepted or not.
	RcptCommands int
	// IsDSN is true if the message is a DSN that we generated.
	IsDSN bool
	// Application is the message's application, or zero if it follows from Login or ClientIP. ApplicationAssigned is set if a
	// rule has named it, so that later rules cannot.
	Application         mail.Application
	ApplicationAssigned bool
	// EntryRule is set if the client has been identified as a declared application, which no rule can rename. It is the rule
	// name under which the entry accepts the recipients that no rule decides on.
	EntryRule string
	Fields
}

// Fields holds the less commonly used parts of Input. A function is called only if an expression uses its
// result, and is nil if the value is unavailable.
type Fields struct {
	// Queries runs and caches slow queries.
	Queries *QueryCache
	// Span, if not nil, is the parent span of slow queries that are made without Queries.
	Span trace.Span
	// Certificate is the name in the client certificate, if the listener trusts it, for client.certificate.
	Certificate string
	// Logins lists all names of the authenticated account, the primary name first. It is nil if Login is the
	// only name.
	Logins []string
	// Connection returns the additional details that policy services receive.
	Connection func() Connection
	// Resubmitted says that the message was accepted before under its idempotency key. Rate limits
	// counted it then, and ignore it now.
	Resubmitted bool
	// LaterRecipients is the number of recipients that follow Rcpt in a request of the HTTP API, which needs all accepted.
	LaterRecipients int
	// SkipHoldEntries makes lookups ignore the entries that say HOLD, so that a broader entry can match.
	SkipHoldEntries bool
	// Hosts lists the destination's host names, for site.hosts. Only transports set it.
	Hosts []string
	// Ancestors lists the addresses that routers expanded into Rcpt, nearest first, for rcpt.history.
	Ancestors []Ancestor
	// Vars holds the variables that rules have set, for vars.NAME. They may contain taint markers.
	Vars mail.Vars
	// Content is nil until the message content has been received.
	Content *Content
	// LookupClientName looks up the client's host name if ClientName is "". Its error becomes the expression's error.
	LookupClientName func() (string, error)
	// Author returns the address in the From header, or the null address.
	Author func() mail.Address
	// Header returns the unfolded header fields by lowercase name. Repeated fields are joined with ", ". Its
	// error becomes the expression's error.
	Header func() (map[string]string, error)
	// HeaderField, if not nil, returns a single header field, for cases in which reading all of them is too
	// expensive.
	HeaderField func(name string) (text string, exists bool, err error)
}

// Ancestor is an expanded recipient and the router that expanded it.
type Ancestor struct {
	Address mail.Address
	Router  string
}

// variable is a name that an expression may use.
type variable struct {
	name string
	typ  *cel.Type
}

// inputVariables lists the variables of Input. activation.ResolveName resolves them, except for the slow
// queries, which resolver handles.
var inputVariables = []variable{
	{"client.ip", ext.IPType},
	{"client.name", cel.StringType},
	{"client.helo", cel.StringType},
	{"client.login", cel.StringType},
	{"client.tls", cel.BoolType},
	{"client.listener", cel.StringType},
	{"client.certificate", cel.StringType},
	{"sender", cel.StringType},
	{"sender.local", cel.StringType},
	{"sender.domain", cel.StringType},
	{"sender.address", cel.StringType},
	{"rcpt", cel.StringType},
	{"rcpt.local", cel.StringType},
	{"rcpt.domain", cel.StringType},
	{"rcpt.address", cel.StringType},
	{"rcpt.prefix", cel.StringType},
	{"rcpt.suffix", cel.StringType},
	{"rcpt.data", cel.StringType},
	{"rcpt.history", cel.ListType(cel.MapType(cel.StringType, cel.StringType))},
	{queryRcptKnown, cel.BoolType},
	{queryRcptRejection, cel.StringType},
	{querySenderKnown, cel.BoolType},
	{"message.size", cel.IntType},
	{"message.recipients", cel.IntType},
	{"message.rcpt_commands", cel.IntType},
	{"message.report", cel.BoolType},
	{"message.application", cel.StringType},
	{"from", cel.StringType},
	{"from.local", cel.StringType},
	{"from.domain", cel.StringType},
	{"from.address", cel.StringType},
	{"header", cel.MapType(cel.StringType, cel.StringType)},
	{"site.hosts", cel.ListType(cel.StringType)},
	{taint.VarsVariable, cel.MapType(cel.StringType, cel.StringType)},
}

// stringAccessors maps the string variables that need no lookup to their accessors.
var stringAccessors = map[string]func(*Input) string{
	"client.helo":            func(f *Input) string { return f.Helo },
	"client.login":           func(f *Input) string { return f.Login },
	"client.listener":        func(f *Input) string { return f.Listener },
	"client.certificate":     func(f *Input) string { return f.Certificate },
	"sender":                 func(f *Input) string { return f.Sender.String() },
	"sender.address":         func(f *Input) string { return f.Sender.String() },
	"sender.local":           func(f *Input) string { return f.Sender.Local },
	"sender.domain":          func(f *Input) string { return f.Sender.Domain },
	"rcpt":                   func(f *Input) string { return f.Rcpt.String() },
	"rcpt.address":           func(f *Input) string { return f.Rcpt.String() },
	"rcpt.local":             func(f *Input) string { return f.Rcpt.Local },
	"rcpt.domain":            func(f *Input) string { return f.Rcpt.Domain },
	"rcpt.prefix":            func(f *Input) string { return f.Prefix },
	"rcpt.suffix":            func(f *Input) string { return f.Suffix },
	"rcpt.data":              func(f *Input) string { return taint.Unmark(f.Data) },
	"message.application":    func(f *Input) string { return f.application().String() },
	taint.MarkedDataVariable: func(f *Input) string { return f.Data },
}

// activation exposes Input to the interpreter without building a map.
type activation Input

// ResolveName implements interpreter.Activation.
func (f *activation) ResolveName(name string) (any, bool) {
	switch name {
	case "client.ip":
		return ext.IP{Addr: f.ClientIP.Unmap()}, true
	case queryClientName:
		return types.String(f.ClientName), true // resolver looks the name up if it is not known yet
	case "client.tls":
		return types.Bool(f.TLS), true
	case "message.size":
		return types.Int(f.Size), true
	case "message.recipients":
		return types.Int(f.Recipients), true
	case "message.rcpt_commands":
		return types.Int(f.RcptCommands), true
	case "message.report":
		return types.Bool(f.IsDSN), true
	case "from", "from.local", "from.domain", "from.address":
		return addressPart((*Input)(f).author(), name), true
	case "header":
		return f.header(), true
	case "rcpt.history":
		return types.NewDynamicList(types.DefaultTypeAdapter, (*Input)(f).history()), true
	case "site.hosts":
		return types.NewStringList(types.DefaultTypeAdapter, f.Hosts), true
	case clientLoginsVariable:
		return types.NewStringList(types.DefaultTypeAdapter, (*Input)(f).logins()), true
	case taint.VarsVariable:
		return newVarMap(f.Vars, taint.Unmark), true
	case taint.MarkedVarsVariable:
		return newVarMap(f.Vars, asIs), true
	}
	if text := stringAccessors[name]; text != nil {
		return types.String(text((*Input)(f))), true
	}
	if strings.HasPrefix(name, "filters.") {
		return (*Input)(f).filterResult(name)
	}
	return nil, false
}

// AssignApplication names the message's application, unless name is "" or a rule has already named it. It reports whether
// it has.
func (f *Input) AssignApplication(name string) bool {
	if name == "" || f.ApplicationAssigned {
		return false
	}
	f.Application = mail.NamedApplication(name)
	f.ApplicationAssigned = true
	return true
}

// IdentifyAs records that the client is the declared application with the given name. rule is as for EntryRule.
func (f *Input) IdentifyAs(name, rule string) {
	f.Application = mail.NamedApplication(name)
	f.ApplicationAssigned = true
	f.EntryRule = rule
}

// application returns the application that the message belongs to so far.
func (f *Input) application() mail.Application {
	switch {
	case !f.Application.IsZero():
		return f.Application
	case f.Login != "":
		return mail.LoginApplication(f.Login)
	case f.ClientIP.IsValid():
		return mail.Application{Kind: mail.KindClient, Name: f.ClientIP.Unmap().String()}
	}
	return mail.RelayApplication()
}

// history returns the recipient and its ancestors, each with the router that produced it.
func (f *Input) history() (list []map[string]string) {
	address := f.Rcpt
	address.Local = f.Prefix + address.Local + f.Suffix
	for _, a := range f.Ancestors {
		list = append(list, map[string]string{"address": address.String(), "router": a.Router})
		address = a.Address
	}
	return append(list, map[string]string{"address": address.String(), "router": ""})
}

// author returns the address in the From header, or the null address if it is unavailable.
func (f *Input) author() mail.Address {
	if f.Author == nil {
		return mail.Address{}
	}
	return f.Author()
}

// header returns the CEL value of the variable header.
func (f *activation) header() any {
	if f.HeaderField != nil {
		return lazyHeader{newFieldMap(nil), f}
	}
	fields := map[string]string{}
	if f.Header != nil {
		var err error
		fields, err = f.Header()
		if err != nil {
			return types.WrapErr(err)
		}
	}
	return newFieldMap(fields)
}

// Parent implements interpreter.Activation.
func (f *activation) Parent() interpreter.Activation { return nil }

// addressPart returns the local-part of a if name ends in .local, its domain if name ends in .domain, and
// otherwise the whole address.
func addressPart(a mail.Address, name string) types.String {
	switch {
	case strings.HasSuffix(name, ".local"):
		return types.String(a.Local)
	case strings.HasSuffix(name, ".domain"):
		return types.String(a.Domain)
	}
	return types.String(a.String())
}

// isWholeAddress reports whether the named variable holds a complete mail address. The null sender has the
// value "".
func isWholeAddress(name string) bool {
	switch name {
	case "sender", "rcpt", "from", "address":
		return true
	}
	return strings.HasSuffix(name, ".address") && name != "site.address"
}
