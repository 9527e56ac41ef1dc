package policy

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/ext"

	"quorumta/internal/memo"
	"quorumta/mail"
	"quorumta/mail/parts"
	"quorumta/policy/taint"
)

const (
	// maxExpressionRunes is the longest expression, in code points.
	maxExpressionRunes = 8 << 10
	// maxDepth limits the nesting of expressions.
	maxDepth = 50
)

// Env holds the networks, lists and tables that expressions can refer to. It is safe for concurrent use.
type Env struct {
	nets    map[string]*binding[NetSet]
	lists   map[string]*binding[NameSet]
	lookups map[string]*binding[Table]
	// hostname is the value of the constant hostname.
	hostname string
	// hostnames is the list of all nodes' host names.
	hostnames binding[NameSet]
	// applications is the list of the declared applications.
	applications binding[NameSet]
	// lookupType is the CEL type of lookups.NAME.
	lookupType *cel.Type
	// The scopes of Condition, MessageCondition, ReportCondition and SiteCondition, and of AddressCondition
	// and AddressText.
	conditions, messages, reports, sites, addresses scope

	outageWarnings outageWarnings
	// sets holds the values of the networks and lists, by their names in expressions.
	sets     map[string]ref.Val
	retained retainedExpressions
}

// scope is a CEL environment and the names declared in it.
type scope struct {
	env   *cel.Env
	owner *Env
	names []string
	// contentGroups lists the groups that require the message content. An expression can use them only if it is
	// compiled with those groups.
	contentGroups []string
	// allScopeNames lists the names of all scopes of the configuration, so that an error can say where one is available.
	allScopeNames []string
	// declarations is the same for two scopes in which every expression has the same meaning.
	declarations memo.Digest
}

// identifierPattern matches a name that can follow "nets.". Expressions put a name with a dash in backticks.
var identifierPattern = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_-]*$`)

// reservedWords lists CEL's reserved words.
var reservedWords = []string{
	"as", "break", "const", "continue", "else", "false", "for", "function", "if", "import", "in",
	"let", "loop", "namespace", "null", "package", "return", "true", "var", "void", "while",
}

// CheckName returns an error if name cannot follow "nets.", "lists." or "lookups.".
func CheckName(name string) error {
	if !identifierPattern.MatchString(name) {
		return fmt.Errorf("%q cannot be used as a name in expressions: use only letters, digits, _ and -", name)
	}
	if slices.Contains(reservedWords, name) {
		return fmt.Errorf("%q is a reserved word in expressions; choose another name", name)
	}
	return nil
}

// NewEnv returns an environment with the given networks and lists. It fails if a name is invalid.
func NewEnv(nets map[string][]netip.Prefix, lists map[string][]string) (*Env, error) {
	n := Names{Nets: map[string][]netip.Prefix{}, Lists: map[string][]string{}}
	for name, prefixes := range nets {
		n.Nets[name] = append([]netip.Prefix{}, prefixes...)
	}
	for name, entries := range lists {
		n.Lists[name] = append([]string{}, entries...)
	}
	return New(n)
}

// New returns an environment for the configured names. It fails if a name is invalid.
func New(n Names) (*Env, error) {
	e := &Env{
		nets: map[string]*binding[NetSet]{}, lists: map[string]*binding[NameSet]{}, lookups: map[string]*binding[Table]{},
		hostname: n.Hostname, lookupType: cel.ObjectType("lookup", traits.ContainerType),
	}
	e.retained.shared = memo.CacheOf[expressionKey, checkedExpression](cmp.Or(n.Memo, &memo.Store{}))
	netType := cel.ObjectType("net", traits.ContainerType)
	listType := cel.ObjectType("names", traits.ContainerType)
	named, names, err := e.declareNames(n, netType, listType)
	if err != nil {
		return nil, err
	}
	options := slices.Concat(named, taint.Declarations(), loginOptions(), tableFunctions(e.lookupType), taint.DeclareReplaceMatches(), []cel.EnvOption{
		taint.DeclareStringMapper(foldFunction, mail.Fold), taint.DeclareStringMapper(lowerFunction, strings.ToLower),
		taint.DeclareStringMapper(senderKeyFunction, addressKey), taint.DeclareStringMapper(subjectFunction, decodeTestedSubject), presenceFunction(),
		ext.Strings(),
		ext.Network(),
		cel.Function(operators.In,
			cel.Overload("ip_in_net", []*cel.Type{ext.IPType, netType}, cel.BoolType),
			cel.Overload("text_in_names", []*cel.Type{cel.StringType, listType}, cel.BoolType)),
		cel.Function(queryAcceptsMail, cel.Overload("dns_takes_mail", []*cel.Type{cel.StringType}, cel.BoolType, cel.LateFunctionBinding())),
		cel.Function(queryDNSBL,
			cel.Overload("dnsbl_ip", []*cel.Type{cel.StringType, ext.IPType}, cel.StringType, cel.LateFunctionBinding()),
			cel.Overload("dnsbl_text", []*cel.Type{cel.StringType, cel.StringType}, cel.StringType, cel.LateFunctionBinding())),
		cel.Function(queryPolicyService, cel.Overload("policy_service_text", []*cel.Type{cel.StringType}, cel.StringType, cel.LateFunctionBinding())),
		ext.NativeTypes(reflect.TypeFor[parts.Part](), ext.ParseStructTags(true)),
		cel.CrossTypeNumericComparisons(true), // scores are doubles, but are often compared with integers
		cel.EnableIdentifierEscapeSyntax(),
		cel.ParserExpressionSizeLimit(maxExpressionRunes),
		cel.ParserRecursionLimit(maxDepth),
	})
	base, err := cel.NewEnv(options...)
	if err != nil {
		return nil, fmt.Errorf("internal error: cannot initialize the expression language: %w", err)
	}
	for _, s := range []struct {
		into      *scope
		variables []variable
	}{
		{&e.conditions, slices.Concat(inputVariables, lazyVariables, filterAndRateVariables(n))},
		{&e.messages, messageVariables}, {&e.reports, reportVariables},
		{&e.sites, siteVariables}, {&e.addresses, addressVariables()},
	} {
		*s.into, err = e.newScope(base, names, s.variables)
		if err != nil {
			return nil, err
		}
		s.into.declarations = declarationsOf(s.into.names, n)
	}
	e.conditions.contentGroups = contentGroups
	configured := []*scope{&e.conditions, &e.reports, &e.sites, &e.addresses}
	all := slices.Concat(e.conditions.names, e.reports.names, e.sites.names, e.addresses.names)
	for _, s := range configured {
		s.allScopeNames = all
	}
	return e, nil
}

// declareNames creates the bindings for the configured names, and returns their CEL declarations and qualified
// names.
func (e *Env) declareNames(n Names, netType, listType *cel.Type) (options []cel.EnvOption, names []string, err error) {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(n.Nets)) {
		errs = append(errs, CheckName(name))
		e.nets[name] = new(binding[NetSet])
		if prefixes := n.Nets[name]; prefixes != nil {
			bindAll(e.nets, map[string]NetSet{name: newStaticNetSet(prefixes)})
		}
		names = append(names, "nets."+name)
		options = append(options, e.declareSet("nets."+name, netType, &netValue{opaqueValue{name, netType}, e.nets[name]}))
	}
	for name, items := range n.Includes {
		bindAll(e.nets, map[string]NetSet{name: e.combineNets(items)})
	}
	for _, name := range slices.Sorted(maps.Keys(n.Lists)) {
		errs = append(errs, CheckName(name))
		e.lists[name] = new(binding[NameSet])
		if entries := n.Lists[name]; entries != nil {
			bindAll(e.lists, map[string]NameSet{name: newStaticNameSet(entries)})
		}
		names = append(names, "lists."+name)
		options = append(options, e.declareSet("lists."+name, listType, &listValue{opaqueValue{name, listType}, e.lists[name]}))
	}
	for _, name := range slices.Concat(n.Filters, n.Rates) {
		errs = append(errs, CheckName(name))
	}
	for _, name := range n.Lookups {
		errs = append(errs, CheckName(name))
		e.lookups[name] = new(binding[Table])
		names = append(names, "lookups."+name)
		options = append(options, cel.Variable("lookups."+name, e.lookupType))
	}
	for _, name := range slices.Sorted(maps.Keys(n.Environment)) {
		if identifierPattern.MatchString(name) { // other names are valid in the environment, but not in expressions
			names = append(names, "env."+name)
			options = append(options, cel.Constant("env."+name, cel.StringType, types.String(n.Environment[name])))
		}
	}
	e.BindHostnames(nil)
	var declared NameSet = newStaticNameSet(n.Applications)
	e.applications.value.Store(&declared)
	options = append(options,
		e.declareSet("applications", listType, &listValue{opaqueValue{"applications", listType}, &e.applications}),
		e.declareSet("hostnames", listType, &listValue{opaqueValue{"hostnames", listType}, &e.hostnames}),
		cel.Constant("hostname", cel.StringType, types.String(n.Hostname)), cel.Constant("zone", cel.StringType, types.String(n.Zone)))
	return options, names, errors.Join(errs...)
}

// newScope returns a scope that extends base with the given variables.
func (e *Env) newScope(base *cel.Env, names []string, variables []variable) (scope, error) {
	s := scope{owner: e, names: slices.Clone(names)}
	var options []cel.EnvOption
	for _, v := range variables {
		options = append(options, cel.Variable(v.name, v.typ))
		s.names = append(s.names, v.name)
	}
	s.names = append(s.names, "applications", "hostname", "hostnames", "zone")
	var err error
	s.env, err = base.Extend(options...)
	if err != nil {
		return scope{}, fmt.Errorf("internal error: cannot initialize the expression language: %w", err)
	}
	return s, nil
}

// InNetwork reports whether addr is in the named network. It returns false if the name is not bound.
func (e *Env) InNetwork(addr netip.Addr, net string) bool {
	b := e.nets[net]
	if b == nil {
		return false
	}
	set := b.value.Load()
	return set != nil && (*set).Contains(addr)
}

// MatchNetwork is like InNetwork, and also returns the prefix length of the network that contains addr.
func (e *Env) MatchNetwork(addr netip.Addr, net string) (bits int, ok bool) {
	b := e.nets[net]
	if b == nil {
		return 0, false
	}
	set := b.value.Load()
	if set == nil {
		return 0, false
	}
	return (*set).Match(addr)
}

// InList reports whether text is in the named list. It returns false if the name is not bound.
func (e *Env) InList(text, list string) bool {
	b := e.lists[list]
	if b == nil {
		return false
	}
	set := b.value.Load()
	return set != nil && (*set).Contains(text)
}
