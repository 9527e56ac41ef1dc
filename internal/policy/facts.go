package policy

import (
	"net/netip"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/ext"
	"cel.dev/cel-go/interpreter"

	"quorumta/internal/policy/taintflow"
	"quorumta/mail"
)

// Facts is what conditions see; factVariables has the names, and the manual says what
// they mean. Domains are in lower case.
type Facts struct {
	ClientIP   netip.Addr
	ClientName string
	Helo       string
	Login      string
	TLS        bool
	Listener   string
	Sender     mail.Address
	Rcpt       mail.Address
	// Prefix and Suffix are what a router has cut off Rcpt's local-part, and Data
	// what one has said of it for others (address_data), which may be marked.
	Prefix, Suffix, Data string
	// Size is what the client announced, or the content's; 0 if unknown.
	Size int64
	// Recipients counts those accepted so far.
	Recipients int
	// Report: the message is a report that we made ourselves.
	Report bool
	Fields
}

// Fields is what few expressions ask for. A function is called only where an
// expression uses what it gives; nil where there is nothing to ask.
type Fields struct {
	// Inquiry answers what takes its time, and remembers it.
	Inquiry *Inquiry
	// Certificate is the name in the client's certificate, where somebody whom the
	// listener trusts vouches for it: client.certificate.
	Certificate string
	// Logins are all names of the account that the client has logged in to, the account's own first;
	// nil where there is Login alone.
	Logins []string
	// Connection is what policy services are told beside what conditions see.
	Connection func() Connection
	// Resubmitted says that the message was accepted before under its idempotency key. Rate limits
	// counted it then, and ignore it now.
	Resubmitted bool
	// Hosts are the names of those that the mail goes to, for transports alone: site.hosts.
	Hosts []string
	// Vars are the texts that rules have set, which may be marked: vars.NAME.
	Vars mail.Vars
	// Content is nil before the content is here.
	Content *Content
	// Name finds the client's name where ClientName is "". An error is that of the
	// expression.
	Name func() (string, error)
	// Author finds the address in From, null if there is none.
	Author func() mail.Address
	// Header finds the fields by names in lower case, each unfolded; of a field that
	// occurs several times, all with ", " between them. An error is that of the
	// expression.
	Header func() (map[string]string, error)
	// Field, unless nil, finds one of these, where all of them may be too much to ask.
	Field func(name string) (text string, there bool, err error)
}

// variable is a name that an expression may use.
type variable struct {
	name string
	typ  *cel.Type
}

// factVariables are the names of Facts; activation.ResolveName knows each.
var factVariables = []variable{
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
	{askKnown, cel.BoolType},
	{askRefusal, cel.StringType},
	{askReturns, cel.BoolType},
	{"message.size", cel.IntType},
	{"message.recipients", cel.IntType},
	{"message.report", cel.BoolType},
	{"from", cel.StringType},
	{"from.local", cel.StringType},
	{"from.domain", cel.StringType},
	{"from.address", cel.StringType},
	{"header", cel.MapType(cel.StringType, cel.StringType)},
	{"site.hosts", cel.ListType(cel.StringType)},
	{taintflow.Vars, cel.MapType(cel.StringType, cel.StringType)},
}

// textFacts are the facts that are texts, and are there without asking.
var textFacts = map[string]func(*Facts) string{
	"client.helo":        func(f *Facts) string { return f.Helo },
	"client.login":       func(f *Facts) string { return f.Login },
	"client.listener":    func(f *Facts) string { return f.Listener },
	"client.certificate": func(f *Facts) string { return f.Certificate },
	"sender":             func(f *Facts) string { return f.Sender.String() },
	"sender.address":     func(f *Facts) string { return f.Sender.String() },
	"sender.local":       func(f *Facts) string { return f.Sender.Local },
	"sender.domain":      func(f *Facts) string { return f.Sender.Domain },
	"rcpt":               func(f *Facts) string { return f.Rcpt.String() },
	"rcpt.address":       func(f *Facts) string { return f.Rcpt.String() },
	"rcpt.local":         func(f *Facts) string { return f.Rcpt.Local },
	"rcpt.domain":        func(f *Facts) string { return f.Rcpt.Domain },
	"rcpt.prefix":        func(f *Facts) string { return f.Prefix },
	"rcpt.suffix":        func(f *Facts) string { return f.Suffix },
	"rcpt.data":          func(f *Facts) string { return Plain(f.Data) },
	taintflow.Data:       func(f *Facts) string { return f.Data },
}

// activation shows Facts to the interpreter as they are, without a map.
type activation Facts

// ResolveName implements interpreter.Activation.
func (f *activation) ResolveName(name string) (any, bool) {
	switch name {
	case "client.ip":
		return ext.IP{Addr: f.ClientIP.Unmap()}, true
	case askName:
		return types.String(f.ClientName), true // where it is not known, asking does
	case "client.tls":
		return types.Bool(f.TLS), true
	case "message.size":
		return types.Int(f.Size), true
	case "message.recipients":
		return types.Int(f.Recipients), true
	case "message.report":
		return types.Bool(f.Report), true
	case "from", "from.local", "from.domain", "from.address":
		return addressPart((*Facts)(f).author(), name), true
	case "header":
		return f.header(), true
	case "site.hosts":
		return types.NewStringList(types.DefaultTypeAdapter, f.Hosts), true
	case clientLogins:
		return types.NewStringList(types.DefaultTypeAdapter, (*Facts)(f).logins()), true
	case taintflow.Vars:
		return newVarMap(f.Vars, Plain), true
	case taintflow.MarkedVars:
		return newVarMap(f.Vars, asIs), true
	}
	if text := textFacts[name]; text != nil {
		return types.String(text((*Facts)(f))), true
	}
	if strings.HasPrefix(name, "filters.") {
		return (*Facts)(f).found(name)
	}
	return nil, false
}

func (f *Facts) author() mail.Address {
	if f.Author == nil {
		return mail.Address{}
	}
	return f.Author()
}

func (f *activation) header() any {
	if f.Field != nil {
		return someFields{newFieldMap(nil), f}
	}
	fields := map[string]string{}
	if f.Header != nil {
		var err error
		if fields, err = f.Header(); err != nil {
			return types.WrapErr(err)
		}
	}
	return newFieldMap(fields)
}

// Parent implements interpreter.Activation.
func (f *activation) Parent() interpreter.Activation { return nil }

// addressPart is what a name stands for that ends in .local or .domain, or means the
// whole address.
func addressPart(a mail.Address, name string) types.String {
	switch {
	case strings.HasSuffix(name, ".local"):
		return types.String(a.Local)
	case strings.HasSuffix(name, ".domain"):
		return types.String(a.Domain)
	}
	return types.String(a.String())
}

// wholeAddress reports whether a name stands for a whole address; that of a message's
// sender is "" where it is null.
func wholeAddress(name string) bool {
	switch name {
	case "sender", "rcpt", "from", "address":
		return true
	}
	return strings.HasSuffix(name, ".address") && name != "site.address"
}
