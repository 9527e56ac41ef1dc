package policy

import (
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"sort"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"

	"quorumta/mail"
)

// valueSet holds the values of one variable for which a test is true. Texts are folded if the variable's are.
type valueSet struct {
	variable string
	// members lists the parts of the set, unless they are not known.
	members []setMember
	// Exactly one of the remaining fields decides about membership.
	names    *staticNameSet
	texts    map[string]bool
	networks staticNetSet
	// matches tests the unfolded text of a domain. suffix is set with it if that is all that it tests.
	matches func(domain string) bool
	suffix  string
	// isFile is set for a list in a file.
	isFile bool
}

// setMember is a part of a valueSet: a network if that is valid, or else a text, or all texts with a suffix.
type setMember struct {
	text     string
	isSuffix bool
	network  netip.Prefix
}

// valueSetOf describes a test that compares one variable with constants. It returns nil for any other.
func (e *Env) valueSetOf(test ast.Expr) *valueSet {
	args := operandsOf(test.AsCall())
	if len(args) != 2 {
		return nil
	}
	left := analysisBuilder{}.operand(args[0])
	right := analysisBuilder{}.operand(args[1])
	if left.Conversion+right.Conversion != "" || isMapEntry(left) || isMapEntry(right) {
		return nil
	}
	switch function := test.AsCall().FunctionName(); {
	case function == operators.Equals && left.Name == "":
		return literalSet(right, args[:1])
	case function == operators.Equals:
		return literalSet(left, args[1:])
	case function == operators.In && args[1].Kind() == ast.ListKind:
		return literalSet(left, args[1].AsList().Elements())
	case function == operators.In:
		return e.namedSet(left, right.Name)
	case function == "containsIP" && right.Name == "client.ip":
		if network, err := netip.ParsePrefix(argumentOf(args[0], "cidr")); err == nil && !network.Addr().Is4In6() {
			return networkSet(newStaticNetSet([]netip.Prefix{network}))
		}
	default:
		if literal, ok := stringLiteral(args[1]); ok {
			return searchSet(variableOf(left), function, literal)
		}
	}
	return nil
}

// isMapEntry reports whether an operand is a header or a variable whose name only resembles that of a folded variable.
func isMapEntry(o Operand) bool {
	return usesAny([]string{o.Name}, []string{"vars", "header"}) && isFoldedVariable(o.Name)
}

// variableOf returns the shortest name of an operand's variable.
func variableOf(o Operand) string {
	if isWholeAddress(o.Name) {
		return strings.TrimSuffix(o.Name, ".address")
	}
	return o.Name
}

// argumentOf returns the literal argument of e if it calls function, and otherwise "".
func argumentOf(e ast.Expr, function string) string {
	if call := e.AsCall(); call.FunctionName() == function && len(call.Args()) == 1 {
		text, _ := stringLiteral(call.Args()[0])
		return text
	}
	return ""
}

// literalSet describes a test that an operand equals one of the literals.
func literalSet(o Operand, literals []ast.Expr) *valueSet {
	if o.Name == "client.ip" {
		return addressSet(literals)
	}
	s := &valueSet{variable: variableOf(o), texts: map[string]bool{}}
	for _, literal := range literals {
		text, ok := stringLiteral(literal)
		if !ok || o.Name == "" {
			return nil
		}
		if isFoldedVariable(o.Name) {
			text = mail.Fold(text)
		}
		s.texts[text] = true
		s.members = append(s.members, setMember{text: text})
	}
	return s
}

// addressSet implements literalSet for the client's IP address, or its text. It returns nil unless every literal is
// an address in its canonical form.
func addressSet(literals []ast.Expr) *valueSet {
	var networks []netip.Prefix
	for _, literal := range literals {
		text, ok := stringLiteral(literal)
		if !ok {
			text = argumentOf(literal, "ip")
		}
		addr, err := netip.ParseAddr(text)
		if err != nil || addr.String() != text || addr.Is4In6() || (addr.Is6() && addr.IsLinkLocalUnicast()) { // a link-local address may have a zone
			return nil
		}
		networks = append(networks, netip.PrefixFrom(addr, addr.BitLen()))
	}
	return networkSet(newStaticNetSet(networks))
}

// networkSet describes a test that the client is in one of the networks.
func networkSet(networks staticNetSet) *valueSet {
	s := &valueSet{variable: "client.ip", networks: networks}
	for _, network := range networks {
		s.members = append(s.members, setMember{network: network})
	}
	return s
}

// namedSet describes a test that an operand is in a named list or network. It returns nil if the set cannot be
// described.
func (e *Env) namedSet(o Operand, name string) *valueSet {
	if net, ok := strings.CutPrefix(name, "nets."); ok && o.Name == "client.ip" && e.nets[net] != nil {
		if set := e.nets[net].value.Load(); set != nil {
			if networks, isInline := (*set).(staticNetSet); isInline {
				return networkSet(networks)
			}
		}
	}
	if !strings.HasPrefix(name, "lists.") || !isFoldedVariable(o.Name) {
		return nil
	}
	names, isInline := e.inlineList(name)
	if !isInline {
		return &valueSet{variable: variableOf(o), isFile: true}
	}
	s := &valueSet{variable: variableOf(o), names: &names}
	for _, text := range slices.Sorted(maps.Keys(names.exact)) {
		s.members = append(s.members, setMember{text: text})
	}
	for _, domain := range slices.Sorted(maps.Keys(names.parentDomains)) {
		s.members = append(s.members, setMember{text: "." + domain, isSuffix: true})
	}
	return s
}

// inlineList returns the entries of the list with a qualified name, if the configuration itself holds them.
func (e *Env) inlineList(name string) (names staticNameSet, isInline bool) {
	list, ok := strings.CutPrefix(name, "lists.")
	if !ok || e.lists[list] == nil {
		return names, false
	}
	if set := e.lists[list].value.Load(); set != nil {
		names, isInline = (*set).(staticNameSet)
	}
	return names, isInline
}

// searchSet describes a string function of a domain, or the test that an address ends with @ and a domain.
func searchSet(variable, function, literal string) *valueSet {
	if domain, ok := strings.CutPrefix(literal, "@"); ok && function == EndsWith && isWholeAddress(variable) && isPlainName(domain) {
		return &valueSet{variable: variable + ".domain", texts: map[string]bool{domain: true}, members: []setMember{{text: domain}}}
	}
	if !isDomainVariable(variable) {
		return nil
	}
	s := &valueSet{variable: variable}
	switch function {
	case EndsWith:
		s.suffix = literal
		s.matches = func(domain string) bool { return strings.HasSuffix(domain, literal) }
		if strings.HasPrefix(literal, ".") && isPlainName(literal) {
			s.members = []setMember{{text: literal, isSuffix: true}}
		}
	case StartsWith:
		s.matches = func(domain string) bool { return strings.HasPrefix(domain, literal) }
	case Contains:
		s.matches = func(domain string) bool { return strings.Contains(domain, literal) }
	case Matches:
		pattern, err := regexp.Compile(literal)
		if err != nil {
			return nil
		}
		s.matches = pattern.MatchString
	default:
		return nil
	}
	return s
}

// isDomainVariable reports whether a variable holds the domain of an address, which is in lowercase.
func isDomainVariable(name string) bool {
	address, ok := strings.CutSuffix(name, ".domain")
	return ok && isWholeAddress(address)
}

// isPlainName reports whether a domain that is equal to text after folding is also spelled like it.
func isPlainName(text string) bool {
	for i := range len(text) {
		if c := text[i]; (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' && c != '.' {
			return false
		}
	}
	return text != "" && text[len(text)-1] != '.' && !strings.Contains(text, "xn--")
}

// has reports whether the set has all or none of the values that m stands for. isPlain is the result of isPlainName
// for its text.
func (s *valueSet) has(m setMember, isPlain bool) Truth {
	switch {
	case s.isFile:
		return Unknown
	case m.network.IsValid():
		return s.networks.covers(m.network)
	case m.isSuffix:
		if (s.names != nil && s.names.Contains("\x00"+m.text)) || (s.suffix != "" && isPlain && strings.HasSuffix(m.text, s.suffix)) {
			return Always // only a wildcard matches the label \x00
		}
	case s.names != nil:
		if mail.Fold(m.text) == m.text {
			return truthOf(s.names.Contains(m.text))
		}
	case s.texts != nil:
		return truthOf(s.texts[m.text])
	case s.matches != nil && isPlain:
		return truthOf(s.matches(m.text))
	}
	return Unknown
}

// covers reports whether the set has all or none of the addresses in a network.
func (s staticNetSet) covers(network netip.Prefix) Truth {
	after := sort.Search(len(s), func(i int) bool { return network.Addr().Less(s[i].Addr()) })
	switch {
	case after > 0 && s[after-1].Contains(network.Addr()) && s[after-1].Bits() <= network.Bits():
		return Always
	case after > 0 && s[after-1].Overlaps(network), after < len(s) && s[after].Overlaps(network):
		return Unknown
	}
	return Never
}

// isFoldedVariable reports whether == and in compare a variable after mail.Fold.
func isFoldedVariable(name string) bool {
	return needsNormalizing(ast.NewExprFactory().NewIdent(0, name))
}
