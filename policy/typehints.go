package policy

import (
	"regexp"
	"strconv"
	"strings"
)

// noOverloadPattern and undeclaredPattern match CEL's messages about wrong operand types and undeclared functions.
var (
	noOverloadPattern = regexp.MustCompile(`^found no matching overload for '(.+)' applied to '(.*)'$`)
	undeclaredPattern = regexp.MustCompile(`^undeclared reference to '(\S+)'(?: \(did you mean '(\S+)'\?\))?`)
)

// typeNameReplacer replaces CEL type names with the manual's terms, longest names first.
var typeNameReplacer = strings.NewReplacer(
	"list(parts.Part)", "a list of MIME parts", "parts.Part", "a MIME part", "list(string)", "a list of strings",
	"map(string, string)", "a map", "google.protobuf.Duration", "a duration", "google.protobuf.Timestamp", "a timestamp",
	"net.IP", "an IP address", "net.CIDR", "a network", "duration", "a duration", "timestamp",
	"a timestamp", "string", "a string", "int", "an integer", "uint", "an integer",
	"double", "a floating-point number", "bool", "a boolean", "names", "a named list",
	"null", "null", "net", "a named network", "lookup", "a lookup table", ", ", " and ",
)

// describeWrongResultType returns the message for an expression whose result has the wrong type.
func describeWrongResultType(actual, wanted string) string {
	message := "the expression returns " + typeNameReplacer.Replace(actual) + ", but " + typeNameReplacer.Replace(wanted) + " is required"
	switch {
	case actual == "lookup":
		return "the expression returns a lookup table, but " + typeNameReplacer.Replace(wanted) + " is required; query the table with lookups.NAME.find(KEY)"
	case actual == "string" && wanted == "bool":
		return message + `; add a comparison, as in … != ""`
	}
	return message
}

// explainTypeError rewrites a message from the type checker for administrators, with a suggested fix if there is one.
func explainTypeError(message string) string {
	// The groups are the unknown name and the checker's suggestion.
	if m := undeclaredPattern.FindStringSubmatch(message); m != nil {
		if strings.EqualFold(m[1], "not") {
			return negationHint
		}
		if m[1] == "takes_mail" {
			return "write dns.takes_mail(DOMAIN)"
		}
		if m[2] != "" {
			return "unknown function " + m[1] + suggestionPrefix + m[2] + "?"
		}
		return "unknown function " + m[1]
	}
	if field, ok := strings.CutPrefix(message, "undefined field "); ok {
		return "a MIME part has no field " + strings.Trim(field, "'") + "; its fields are name, extension, type and size"
	}
	if reason, ok := strings.CutPrefix(message, "error parsing regexp: "); ok {
		return explainRegexpError(reason)
	}
	m := noOverloadPattern.FindStringSubmatch(message)
	if m == nil {
		return message
	}
	// The groups are the function and its argument types. CEL writes operators as _==_ or @in.
	name := strings.Trim(strings.TrimPrefix(m[1], "@"), "_")
	if name == "[_]" {
		name = "[…]"
	}
	target, arguments, isMethod := strings.Cut(m[2], ".(")
	if !isMethod {
		return strconv.Quote(name) + " cannot be applied to " + typeNameReplacer.Replace(strings.Trim(m[2], "()")) + typeHint(message)
	}
	arguments = strings.TrimSuffix(arguments, ")")
	if arguments == "" {
		return name + "() cannot be called on " + typeNameReplacer.Replace(target) + " without arguments"
	}
	return name + "() cannot be called on " + typeNameReplacer.Replace(target) + " with " + typeNameReplacer.Replace(arguments) + typeHint(message)
}

// explainRegexpError rewrites the error of an invalid regular expression, with a suggested fix.
func explainRegexpError(reason string) string {
	if _, sign, ok := strings.Cut(reason, "`(?"); ok {
		return "regular expressions do not support (?" + strings.Trim(sign, "`") +
			`: replace lookahead or lookbehind with a separate condition, such as !TEXT.matches("…")`
	}
	return "invalid regular expression: " + reason + `; to match a special character literally, escape it with a backslash in a raw string, r"…"`
}

// typeHint returns advice for the most common type errors, or "".
func typeHint(message string) string {
	switch {
	case strings.Contains(message, "'dnsbl'"):
		return `; write dnsbl("ZONE", client.ip) or dnsbl("ZONE", DOMAIN)`
	case strings.Contains(message, "'@in' applied to '(net.IP, string)'"):
		return `; write cidr("…").containsIP(client.ip), or define the network under nets and write client.ip in nets.NAME`
	case strings.Contains(message, "(net.IP, string)") || strings.Contains(message, "(string, net.IP)"):
		return `; convert the string with ip("…")`
	case strings.Contains(message, "'@in' applied to '(net.IP, list(string))'"):
		return "; define the networks under nets and write client.ip in nets.NAME"
	case strings.Contains(message, "'@in' applied to '(net.IP, net.CIDR)'"):
		return `; write cidr("…").containsIP(client.ip)`
	case strings.Contains(message, "'@in' applied to '(string, net)'"):
		return "; a network contains IP addresses, such as client.ip"
	case strings.Contains(message, "'@in' applied to '(net.IP, names)'"):
		return "; a list contains strings, such as rcpt.domain"
	case strings.Contains(message, "'@in' applied to '(string, string)'"):
		return `; write TEXT.contains(PART), or use a list: ["…", "…"]`
	case strings.Contains(message, "'!_' applied to '(string)'"):
		return "; write A != B or !(A == B)"
	case strings.Contains(message, "(string, lookup)") || strings.Contains(message, "(lookup, string)"):
		return "; query the table with lookups.NAME.find(KEY)"
	case strings.Contains(message, "lookup.("):
		return "; the key must be an IP address, a string or a list of strings, and the optional default must be a string"
	case strings.Contains(message, "(duration, int)") || strings.Contains(message, "(duration, string)"):
		return `; write a duration as duration("3h")`
	case strings.Contains(message, "(double, int)") || strings.Contains(message, "(int, double)"):
		return "; write the number with a decimal point, as in 5.0"
	case strings.Contains(message, "(int, string)"):
		return "; write the number without quotes"
	case strings.Contains(message, "(string, null)"):
		return `; a missing value is "", not null`
	}
	return ""
}
