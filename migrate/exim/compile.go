package exim

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// scope defines the variables that are available to an Exim string expansion.
type scope struct {
	*conversion
	// names holds context-specific variables, such as $auth1 in an authenticator or $local_part in a rewrite
	// rule.
	names map[string]migrate.Expression
	// value is $value inside a lookup, and groups returns $1, $2 and so on inside a match.
	value  migrate.Expression
	groups func(n int) migrate.Expression
}

// globalVariables maps the Exim variables that mean the same in every context to policy expressions.
var globalVariables = map[string]string{
	"local_part": "rcpt.local", "domain": "rcpt.domain", "local_part_data": "rcpt.local",
	"domain_data": "rcpt.domain", "original_local_part": "rcpt.local", "original_domain": "rcpt.domain",
	"sender_address": "sender.address", "sender_address_domain": "sender.domain", "sender_address_local_part": "sender.local",
	"sender_host_address": "string(client.ip)", "sender_host_name": "client.name", "sender_helo_name": "client.helo",
	"authenticated_id": "client.login", "message_size": "string(message.size)", "recipients_count": "string(message.recipients)",
	"rcpt_count": "string(message.rcpt_commands)", "address_data": "rcpt.data", "max_received_linelength": "string(message.longest_line)",
	"sender_address_data": `""`, "local_part_suffix": "rcpt.suffix", "local_part_prefix": "rcpt.prefix", "sender_rate": "string(rates.used)",
}

// compile converts a parsed expansion to a string expression.
func (s scope) compile(t expansionText) (migrate.Expression, error) {
	parts := make([]migrate.Expression, len(t))
	for i, n := range t {
		var err error
		parts[i], err = s.compileNode(n)
		if err != nil {
			return migrate.Expression{}, err
		}
	}
	return migrate.Concat(mergeAddresses(mergeCaptures(parts))...), nil
}

// captureCall matches the replaceMatches call that extracts a capture group.
var captureCall = lazyregexp.New(`^(.*\.replaceMatches\(.*, )"([^"\\]*\$\d[^"\\]*)"\)$`)

// mergeCaptures merges adjacent captures of the same match, and any literal between them, into one
// replaceMatches call.
func mergeCaptures(parts []migrate.Expression) []migrate.Expression {
	var merged []migrate.Expression
	for _, e := range parts {
		// Group 1 is the call up to its last argument, and group 2 is that argument, the replacement.
		current := captureCall.FindStringSubmatch(e.Text)
		// The previous capture is either the last part, or is followed by one literal.
		for distance := 1; current != nil && distance <= 2 && distance <= len(merged); distance++ {
			previous := captureCall.FindStringSubmatch(merged[len(merged)-distance].Text)
			between := ""
			if distance == 2 {
				var ok bool
				between, ok = merged[len(merged)-1].Constant()
				if !ok || strings.ContainsAny(between, `$"\\`) {
					break
				}
			}
			if previous != nil && previous[1] == current[1] {
				merged = merged[:len(merged)-distance]
				e = migrate.Member(current[1] + migrate.Text(previous[2]+between+current[2]).Text + ")")
				break
			}
		}
		merged = append(merged, e)
	}
	return merged
}

// mergeAddresses replaces each sequence X.local, "@", X.domain in parts with X.address.
func mergeAddresses(parts []migrate.Expression) []migrate.Expression {
	var list []migrate.Expression
	for i := 0; i < len(parts); i++ {
		if i+2 < len(parts) && parts[i+1].Text == `"@"` {
			name, isLocal := strings.CutSuffix(parts[i].Text, ".local")
			if isLocal && parts[i+2].Text == name+".domain" {
				list = append(list, migrate.Member(name+".address"))
				i += 2
				continue
			}
		}
		list = append(list, parts[i])
	}
	return list
}

// compileString parses an Exim expansion and converts it to a string expression.
func (s scope) compileString(value string) (migrate.Expression, error) {
	t, err := parseExpansion(value)
	if err != nil {
		return migrate.Expression{}, err
	}
	return s.compile(t)
}

// compileNode converts one node of an expansion to a string expression.
func (s scope) compileNode(n expansionNode) (migrate.Expression, error) {
	switch n.Kind {
	case nodeLiteral:
		return migrate.Text(n.Text), nil
	case nodeVariable:
		return s.compileVariable(n.Name)
	case nodeOperator:
		return s.compileOperator(n)
	case nodeIf:
		return s.compileIf(n)
	}
	return s.compileItem(n)
}

// compileVariable returns the expression for the Exim variable $name.
func (s scope) compileVariable(name string) (migrate.Expression, error) {
	if e, ok := s.names[name]; ok {
		return e, nil
	}
	if e, ok := s.knownVars[name]; ok {
		return e, nil
	}
	if text := s.lookupData[name]; text != nil {
		return text(), nil
	}
	if err := s.failedVars[name]; err != nil {
		return migrate.Expression{}, fmt.Errorf("$%s is set by an expression that cannot be converted: %w", name, err)
	}
	if name == "value" && s.value.Text != "" {
		return s.value, nil
	}
	if n, err := strconv.Atoi(name); err == nil && s.groups != nil {
		return s.groups(n), nil
	}
	switch name {
	case "primary_hostname", "smtp_active_hostname", "qualify_domain", "qualify_recipient":
		return s.hostnameOption(name), nil
	case "spam_score", "spam_score_int", "spam_action", "spam_report":
		return s.spamVariable(name)
	case "received_port", "interface_port":
		return s.receivedPort(), nil
	case "received_ip_address", "interface_address":
		return s.receivedAddress()
	case "original_local_part", "original_domain":
		s.addCaveat(migrate.Rerouted, "$"+name+" refers to the current recipient, also after a redirection")
	case "sender_host_authenticated":
		s.addCaveat(migrate.Changed, `$sender_host_authenticated is "login" for every authenticator`)
		return migrate.Conditional(migrate.Relation(migrate.Member("client.login"), "!=", migrate.Text("")), migrate.Text("login"), migrate.Text("")), nil
	case "home":
		return s.result.HomeDir(), nil
	case "malware_name":
		filter, err := s.addScanner("av_scanner", "clamav", "clamd", "")
		return migrate.Member("filters." + filter + ".found"), err
	case "tls_in_cipher", "tls_cipher":
		return migrate.Conditional(migrate.Member("client.tls"), migrate.Text("TLS"), migrate.Text("")), nil
	}
	if isHeaderVariable(name) {
		_, field, _ := strings.Cut(name, "_")
		return migrate.Member("header[" + migrate.Text(field).Text + "]"), nil
	}
	if strings.HasPrefix(name, "acl_m") || strings.HasPrefix(name, "acl_c") {
		return migrate.Member("vars." + varName(name)), nil
	}
	if e, ok := globalVariables[name]; ok && e != `""` {
		return migrate.Member(e), nil
	}
	return migrate.Expression{}, fmt.Errorf("the variable $%s has no equivalent", name)
}

// varName converts the name of an ACL variable to its name in vars.
func varName(name string) string {
	return migrate.Identifier(strings.TrimPrefix(strings.TrimPrefix(name, "acl_m"), "acl_"))
}

// compileOperator converts ${name:text}.
func (s scope) compileOperator(n expansionNode) (migrate.Expression, error) {
	t := n.Arguments[0]
	if n.Name == "eval" || n.Name == "eval10" {
		return s.compileArithmetic(t)
	}
	// The parts of the From address are available as variables.
	if len(t) == 1 && t[0].Kind == nodeVariable && isHeaderVariable(t[0].Name) && strings.EqualFold(t[0].Name[strings.IndexByte(t[0].Name, '_')+1:], "from") {
		switch n.Name {
		case "address":
			return migrate.Member("from.address"), nil
		case "domain":
			return migrate.Member("from.domain"), nil
		case "local_part":
			return migrate.Member("from.local"), nil
		}
	}
	e, err := s.compile(t)
	if err != nil {
		return e, err
	}
	if strings.HasPrefix(e.Text, "header[") && (n.Name == "address" || n.Name == "domain" || n.Name == "local_part") {
		// Reduce "Name <address>" to the address.
		e = e.Call("replaceMatches", migrate.Text("^.*<(.*)>.*$"), migrate.Text("$1"))
	}
	base, isAddress := strings.CutSuffix(e.Text, ".address")
	switch n.Name {
	case "lc":
		return e.Call("lowerAscii"), nil
	case "uc":
		return e.Call("upperAscii"), nil
	case "strlen":
		return migrate.Function("string", migrate.Function("size", e)), nil
	case "domain", "local_part":
		if isAddress && !strings.ContainsAny(base, " (") {
			return migrate.Member(base + "." + map[string]string{"domain": "domain", "local_part": "local"}[n.Name]), nil
		}
		if n.Name == "domain" {
			return e.Call("replaceMatches", migrate.Text("^.*@|^[^@]*$"), migrate.Text("")), nil
		}
		return e.Call("replaceMatches", migrate.Text("@[^@]*$"), migrate.Text("")), nil
	case "expand":
		if text, isConstant := e.Constant(); isConstant {
			return s.compileString(text)
		}
		s.addCaveat(migrate.Rerouted, "the result of ${expand:…} is not expanded again, so it must not contain $ or backslashes")
		return e, nil
	case "quote", "quote_local_part", "utf8clean", "address":
		return e, nil
	}
	return e, fmt.Errorf("the operator ${%s:…} cannot be converted", n.Name)
}

// compileBranches converts the optional {yes}{no} arguments of an item, which start at index from. They
// default to $value and the empty string.
func (s scope) compileBranches(n expansionNode, from int, yes scope) (then, otherwise migrate.Expression, err error) {
	then = yes.value
	otherwise = migrate.Text("")
	if len(n.Arguments) > from {
		then, err = yes.compile(n.Arguments[from])
		if err != nil {
			return
		}
	}
	if len(n.Arguments) > from+1 {
		otherwise, err = s.compile(n.Arguments[from+1])
	}
	return
}

// compileIf converts ${if condition {yes}{no}}. A forced failure becomes the empty string, which means no
// change or no match where it is used.
func (s scope) compileIf(n expansionNode) (migrate.Expression, error) {
	c, groups, err := s.compileCondition(n.Condition)
	if err != nil {
		return c, err
	}
	yes, no := s.branchScopes(n.Condition, groups)
	if len(n.Arguments) == 0 {
		return migrate.Conditional(c, migrate.Text("true"), migrate.Text("")), nil
	}
	if c.IsAlways() { // the other branch need not be convertible
		n.Arguments = n.Arguments[:1]
	} else if c.IsNever() {
		n.Arguments = append([]expansionText{nil}, n.Arguments[1:]...)
	}
	then, otherwise, err := no.compileBranches(n, 0, yes)
	if err != nil {
		return c, err
	}
	return simplifyChoice(c, then, otherwise), nil
}

// branchScopes returns the scopes for the branches of a condition. The captures of a match are available only in
// the branch that is taken if the pattern matches.
func (s scope) branchScopes(c *ifCondition, groups func(int) migrate.Expression) (yes, no scope) {
	matched := s
	if groups != nil {
		matched.groups = groups
	}
	if c.Negated {
		return s, matched
	}
	return matched, s
}

// lookupGet matches an expression that starts with an exact-key lookup.
var lookupGet = lazyregexp.New(`^lookups\.\w+\.get\(`)

// simplifyChoice returns "c ? then : otherwise", written as a lookup with a default value if c only tests that
// the lookup then has a result.
func simplifyChoice(c, then, otherwise migrate.Expression) migrate.Expression {
	if lookupGet.MatchString(then.Text) && c.Text == then.Text+` != ""` {
		return withDefault(then, otherwise)
	}
	return migrate.Conditional(c, then, otherwise)
}

// withDefault adds otherwise to a lookup call as the value to return if there is no match.
func withDefault(lookup, otherwise migrate.Expression) migrate.Expression {
	if text, ok := otherwise.Constant(); ok && text == "" {
		return lookup
	}
	return migrate.Member(strings.TrimSuffix(lookup.Text, ")") + ", " + otherwise.Text + ")")
}

// compileItem converts ${name{…}{…}}.
func (s scope) compileItem(n expansionNode) (migrate.Expression, error) {
	fail := func(reason string) (migrate.Expression, error) {
		return migrate.Expression{}, fmt.Errorf("${%s…} %s", n.Name, reason)
	}
	if len(n.Arguments) == 0 {
		return fail("has no arguments")
	}
	switch n.Name {
	case "lookup":
		return s.compileLookup(n)
	case "sg":
		if len(n.Arguments) == 3 {
			return s.compileSubstitution(n)
		}
	case "env":
		return s.compileEnvironment(n)
	case "extract":
		return s.compileExtract(n)
	}
	return fail("cannot be converted")
}

// constantText returns the value of t if it contains nothing to expand.
func constantText(t expansionText) (string, bool) {
	switch {
	case len(t) == 0:
		return "", true
	case len(t) == 1 && t[0].Kind == nodeLiteral:
		return t[0].Text, true
	}
	return "", false
}

// goPattern returns p, or an error if it is not a valid Go regular expression.
func goPattern(p string) (string, error) {
	if _, err := regexp.Compile(p); err != nil {
		return "", fmt.Errorf("the regular expression %s is not valid RE2 syntax: %w", p, err)
	}
	return p, nil
}

// compileSubstitution converts ${sg{text}{pattern}{replacement}}. Exim expands the replacement again for each
// match.
func (s scope) compileSubstitution(n expansionNode) (migrate.Expression, error) {
	subject, err := s.compile(n.Arguments[0])
	if err != nil {
		return subject, err
	}
	subject = lowerLocalPart(subject)
	pattern, ok := constantText(n.Arguments[1])
	if !ok {
		return subject, fmt.Errorf("${sg…} cannot be converted because its pattern is not constant")
	}
	pattern, err = goPattern(pattern)
	if err != nil {
		return subject, err
	}
	replacement, ok := constantText(n.Arguments[2])
	if !ok {
		return subject, fmt.Errorf("${sg…} cannot be converted because its replacement is not constant")
	}
	plain := regexp.QuoteMeta(pattern) == pattern
	if plain && !strings.Contains(replacement, "$") {
		return subject.Call("replace", migrate.Text(pattern), migrate.Text(replacement)), nil
	}
	again := s
	again.groups = func(i int) migrate.Expression { return migrate.Text("$" + strconv.Itoa(i)) }
	replacementExpr, err := again.compileString(replacement)
	if err != nil {
		return subject, err
	}
	if plain {
		return subject.Call("replace", migrate.Text(pattern), replacementExpr), nil
	}
	if _, isConstant := replacementExpr.Constant(); !isConstant {
		return subject, fmt.Errorf("${sg…} cannot be converted because its replacement is not constant")
	}
	return subject.Call("replaceMatches", migrate.Text(pattern), replacementExpr), nil
}

// compileExtract converts ${extract{number}{separators}{text}} and ${extract{key}{text}}.
func (s scope) compileExtract(n expansionNode) (migrate.Expression, error) {
	if number, ok := constantText(n.Arguments[0]); ok && len(n.Arguments) >= 3 {
		i, err := strconv.Atoi(number)
		separator, isConstant := constantText(n.Arguments[1])
		if err != nil || i < 1 || !isConstant || len(separator) != 1 {
			return migrate.Expression{}, fmt.Errorf("${extract{%s}…} cannot be converted", number)
		}
		e, err := s.compile(n.Arguments[2])
		if err != nil {
			return e, err
		}
		// Appending i separators ensures that field i exists.
		field := migrate.Concat(e, migrate.Text(strings.Repeat(separator[:1], i))).Call("split", migrate.Text(separator[:1])).Index(i - 1)
		successScope := s
		successScope.value = field
		then, otherwise, err := s.compileBranches(n, 3, successScope)
		if err != nil || len(n.Arguments) == 3 {
			return then, err
		}
		fields := migrate.Function("size", e.Call("split", migrate.Text(separator)))
		return migrate.Conditional(migrate.Relation(fields, ">=", migrate.Member(number)), then, otherwise), nil
	}
	if len(n.Arguments) < 2 {
		return migrate.Expression{}, fmt.Errorf("${extract…} is missing an argument")
	}
	key, err := s.compile(n.Arguments[0])
	if err != nil {
		return key, err
	}
	text, err := s.compile(n.Arguments[1])
	if err != nil {
		return key, err
	}
	// An environment variable becomes a lookup table of key=value pairs.
	name, isEnv := strings.CutPrefix(text.Text, "env.")
	if !isEnv || strings.ContainsAny(name, " (") {
		return s.compileExtractKey(n, key, text)
	}
	table := s.result.AddLookup(name, migrate.Mapping{}.With("pairs", "${env."+name+"}"))
	return s.compileLookupBranches(n, 2, table.Call("get", key), hasExactKey(table, key))
}

// compileExtractKey converts ${extract{key}{text}}, where text holds space-separated key=value or key="a
// value" pairs.
func (s scope) compileExtractKey(n expansionNode, key, from migrate.Expression) (migrate.Expression, error) {
	name, isConstant := key.Constant()
	if !isConstant {
		return key, errors.New("${extract…} cannot be converted because its key is not constant")
	}
	// Skip other pairs and capture the key's quoted ($1) or unquoted ($2) value. Without the key, the result is "".
	pattern := `(?is)^(?:[^\s="]+\s*=\s*(?:"[^"]*"|[^\s"]*)\s+|\s)*?` + regexp.QuoteMeta(strings.TrimSpace(name)) + `\s*=\s*(?:"([^"]*)"|(\S*)).*$|^.*$`
	successScope := s
	successScope.value = from.Call("replaceMatches", migrate.Text(pattern), migrate.Text("$1$2"))
	then, otherwise, err := s.compileBranches(n, 2, successScope)
	if err != nil || len(n.Arguments) == 2 {
		return then, err
	}
	return migrate.Conditional(migrate.Relation(successScope.value, "!=", migrate.Text("")), then, otherwise), nil
}

// compileLookupBranches converts the {yes}{no} arguments of a lookup, given its result and the condition is
// that it found a match.
func (s scope) compileLookupBranches(n expansionNode, from int, result, condition migrate.Expression) (migrate.Expression, error) {
	yes := s
	yes.value = result
	then, otherwise, err := s.compileBranches(n, from, yes)
	switch {
	case err != nil:
		return result, err
	case then.Text == result.Text:
		return withDefault(result, otherwise), nil
	}
	return migrate.Conditional(condition, then, otherwise), nil
}
