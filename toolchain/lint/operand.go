package lint

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"quorumta/mail"
	"quorumta/policy"
)

// operandKind is what a variable holds.
type operandKind int

const (
	kindOther operandKind = iota
	kindAddress
	kindLocal
	// kindDomain is a lowercase domain, in the IDNA form that the client chose.
	kindDomain
	// kindDNSName is a lowercase name from the DNS, so it is always ASCII.
	kindDNSName
	kindHost
	kindHelo
	kindLogin
	kindExtension
	kindMediaType
	kindFileName
	kindIP
)

// operandKinds maps variables to their kind. An element of a list has the list's name and "[]".
var operandKinds = map[string]operandKind{
	"sender": kindAddress, "rcpt": kindAddress, "from": kindAddress, "address": kindAddress,
	"sender.address": kindAddress, "rcpt.address": kindAddress, "from.address": kindAddress, "address.address": kindAddress,
	"sender.local": kindLocal, "rcpt.local": kindLocal, "from.local": kindLocal, "address.local": kindLocal,
	"sender.domain": kindDomain, "rcpt.domain": kindDomain, "from.domain": kindDomain, "address.domain": kindDomain,
	"client.name": kindDNSName, "dkim.domains[]": kindDNSName, "site.hosts[]": kindHost,
	"client.helo": kindHelo, "client.login": kindLogin, "client.ip": kindIP,
	"parts[].extension": kindExtension, "parts[].type": kindMediaType, "parts[].name": kindFileName,
}

// operand is a policy.Operand with what the checks know about its variable.
type operand struct {
	name, source, conversion string
}

// newOperand converts the result of an analysis.
func newOperand(o policy.Operand) operand { return operand{o.Name, o.Source, o.Conversion} }

func (o operand) kind() operandKind { return operandKinds[o.name] }

// String returns the operand in the syntax of expressions.
func (o operand) String() string {
	switch {
	case o.source == "":
		return "an item of " + strings.TrimSuffix(o.name, "[]")
	case o.conversion != "":
		return o.source + "." + o.conversion + "()"
	}
	return o.source
}

// partVariable returns the variable for the domain or the local part of the address that o is or belongs to.
func (o operand) partVariable(name string) string {
	group, _, _ := strings.Cut(o.name, ".")
	return group + "." + name
}

// addressVariable returns the variable for the whole address that o belongs to.
func (o operand) addressVariable() string {
	group, _, _ := strings.Cut(o.name, ".")
	return group
}

// isFolded reports whether == and in compare the operand by mail.Fold.
func (o operand) isFolded() bool {
	switch o.kind() {
	case kindAddress, kindLocal, kindDomain, kindHelo, kindLogin, kindHost:
		return o.conversion == ""
	}
	return o.name == "client.name" && o.conversion == ""
}

// isLowercase reports whether the operand never has an uppercase ASCII letter.
func (o operand) isLowercase() bool {
	switch o.kind() {
	case kindDomain, kindDNSName, kindLogin, kindExtension, kindMediaType:
		return o.conversion != policy.UpperASCII
	}
	return o.conversion == policy.LowerASCII
}

// isDomainName reports whether the operand is a domain or a host name.
func (o operand) isDomainName() bool {
	return o.kind() == kindDomain || o.kind() == kindDNSName || o.kind() == kindHost
}

func isUpperASCII(r rune) bool { return r >= 'A' && r <= 'Z' }
func isLowerASCII(r rune) bool { return r >= 'a' && r <= 'z' }
func isNonASCII(r rune) bool   { return r >= utf8.RuneSelf }

// hasWord reports whether text has a letter or digit. A test for punctuation alone looks for malformed values.
func hasWord(text string) bool {
	return strings.ContainsFunc(text, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) })
}

// toPunycode converts each label of a domain, or of a part of one, to its ASCII form.
func toPunycode(text string) string {
	at := strings.LastIndexByte(text, '@') + 1
	labels := strings.Split(text[at:], ".")
	for i, label := range labels {
		if strings.ContainsFunc(label, isNonASCII) {
			labels[i] = mail.Fold(label)
		}
	}
	return text[:at] + strings.Join(labels, ".")
}
