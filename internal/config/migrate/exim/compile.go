package exim

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"quorumta/internal/config/migrate"
	"quorumta/internal/config/migrate/exim/expansion"
)

// scope says what variables stand for where a text is expanded.
type scope struct {
	*conversion
	// names are variables of the place: an authenticator has $auth1, a rewriting rule has
	// the address as $local_part.
	names map[string]migrate.Expression
	// value is $value, and groups are $1 and on, within a lookup or a match.
	value  migrate.Expression
	groups func(n int) migrate.Expression
}

// everywhere are variables that mean the same in each place.
var everywhere = map[string]string{
	"local_part": "rcpt.local", "domain": "rcpt.domain", "local_part_data": "rcpt.local", "domain_data": "rcpt.domain", "original_local_part": "rcpt.local", "original_domain": "rcpt.domain",
	"sender_address": "sender.address", "sender_address_domain": "sender.domain", "sender_address_local_part": "sender.local",
	"sender_host_address": "string(client.ip)", "sender_host_name": "client.name", "sender_helo_name": "client.helo",
	"authenticated_id": "client.login", "message_size": "string(message.size)", "recipients_count": "string(message.recipients)",
	"address_data": "rcpt.data", "max_received_linelength": "string(message.longest_line)",
	"sender_address_data": `""`, "local_part_suffix": "rcpt.suffix", "local_part_prefix": "rcpt.prefix", "sender_rate": "string(rates.used)",
}

// text is a text as an expression.
func (s scope) text(t expansion.Text) (migrate.Expression, error) {
	parts := make([]migrate.Expression, len(t))
	for i, n := range t {
		var err error
		if parts[i], err = s.node(n); err != nil {
			return migrate.Expression{}, err
		}
	}
	return migrate.Join(whole(grouped(parts))...), nil
}

// group is one of a match, as text takes it out.
var group = regexp.MustCompile(`^(.*\.replaceMatches\(.*, )"([^"\\]*\$\d[^"\\]*)"\)$`)

// grouped joins what comes of one match.
func grouped(parts []migrate.Expression) []migrate.Expression {
	var list []migrate.Expression
	for _, e := range parts {
		next := group.FindStringSubmatch(e.Text)
		for back := 1; next != nil && back <= 2 && back <= len(list); back++ {
			before := group.FindStringSubmatch(list[len(list)-back].Text)
			between := ""
			if back == 2 {
				var ok bool
				if between, ok = list[len(list)-1].Constant(); !ok || strings.ContainsAny(between, `$"\\`) {
					break
				}
			}
			if before != nil && before[1] == next[1] {
				list = list[:len(list)-back]
				e = migrate.Member(next[1] + migrate.Text(before[2]+between+next[2]).Text + ")")
				break
			}
		}
		list = append(list, e)
	}
	return list
}

// whole finds local part, at sign and domain of one address beside each other.
func whole(parts []migrate.Expression) []migrate.Expression {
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

// string reads and compiles a text.
func (s scope) string(value string) (migrate.Expression, error) {
	t, err := expansion.Parse(value)
	if err != nil {
		return migrate.Expression{}, err
	}
	return s.text(t)
}

func (s scope) node(n expansion.Node) (migrate.Expression, error) {
	switch n.Kind {
	case expansion.Literal:
		return migrate.Text(n.Text), nil
	case expansion.Variable:
		return s.variable(n.Name)
	case expansion.Operator:
		return s.operator(n)
	case expansion.Choice:
		return s.choice(n)
	}
	return s.item(n)
}

func (s scope) variable(name string) (migrate.Expression, error) {
	if e, ok := s.names[name]; ok {
		return e, nil
	}
	if e, ok := s.set[name]; ok {
		return e, nil
	}
	if text := s.data[name]; text != nil {
		return text(), nil
	}
	if err := s.unset[name]; err != nil {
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
		return s.host(name), nil
	case "spam_score", "spam_score_int", "spam_action", "spam_report":
		return s.spamResult(name)
	case "received_port", "interface_port":
		return s.receivedPort(), nil
	case "received_ip_address", "interface_address":
		return s.receivedAddress()
	case "sender_host_authenticated":
		return migrate.Choice(migrate.Relation(migrate.Member("client.login"), "!=", migrate.Text("")), migrate.Text("login"), migrate.Text("")), nil
	case "home":
		return s.result.Home(), nil
	case "malware_name":
		filter, err := s.scanner("av_scanner", "clamav", "clamd", "")
		return migrate.Member("filters." + filter + ".found"), err
	case "tls_in_cipher", "tls_cipher":
		return migrate.Choice(migrate.Member("client.tls"), migrate.Text("TLS"), migrate.Text("")), nil
	}
	if expansion.IsField(name) {
		_, field, _ := strings.Cut(name, "_")
		return migrate.Member("header[" + migrate.Text(field).Text + "]"), nil
	}
	if strings.HasPrefix(name, "acl_m") || strings.HasPrefix(name, "acl_c") {
		return migrate.Member("vars." + varName(name)), nil
	}
	if e, ok := everywhere[name]; ok && e != `""` {
		return migrate.Member(e), nil
	}
	return migrate.Expression{}, fmt.Errorf("the variable $%s has no equivalent", name)
}

// varName is an ACL's variable as vars has it.
func varName(name string) string {
	return migrate.Identifier(strings.TrimPrefix(strings.TrimPrefix(name, "acl_m"), "acl_"))
}

// operator is ${name:text}.
func (s scope) operator(n expansion.Node) (migrate.Expression, error) {
	t := n.Arguments[0]
	if len(t) == 1 && t[0].Kind == expansion.Variable && expansion.IsField(t[0].Name) && strings.EqualFold(t[0].Name[strings.IndexByte(t[0].Name, '_')+1:], "from") {
		switch n.Name {
		case "address":
			return migrate.Member("from.address"), nil
		case "domain":
			return migrate.Member("from.domain"), nil
		case "local_part":
			return migrate.Member("from.local"), nil
		}
	}
	e, err := s.text(t)
	if err != nil {
		return e, err
	}
	if strings.HasPrefix(e.Text, "header[") && (n.Name == "address" || n.Name == "domain" || n.Name == "local_part") {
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
	case "quote", "quote_local_part", "expand", "utf8clean", "address":
		return e, nil
	}
	return e, fmt.Errorf("the operator ${%s:…} cannot be converted", n.Name)
}

// arguments compiles the yes and the no of an item, which may be missing.
func (s scope) branches(n expansion.Node, from int, yes scope) (then, otherwise migrate.Expression, err error) {
	then, otherwise = yes.value, migrate.Text("")
	if len(n.Arguments) > from {
		if then, err = yes.text(n.Arguments[from]); err != nil {
			return
		}
	}
	if len(n.Arguments) > from+1 {
		otherwise, err = s.text(n.Arguments[from+1])
	}
	return
}

// choice is ${if condition {yes}{no}}. A forced failure is an empty text: where it
// stands nothing is changed, or found.
func (s scope) choice(n expansion.Node) (migrate.Expression, error) {
	c, groups, err := s.condition(n.Condition)
	if err != nil {
		return c, err
	}
	yes := s
	if groups != nil {
		yes.groups = groups
	}
	yes.value = s.value
	if len(n.Arguments) == 0 {
		return migrate.Choice(c, migrate.Text("true"), migrate.Text("")), nil
	}
	then, otherwise, err := s.branches(n, 0, yes)
	if err != nil {
		return c, err
	}
	return shorter(c, then, otherwise), nil
}

// call is a question to a table for one key.
var call = regexp.MustCompile(`^lookups\.\w+\.get\(`)

// shorter is a choice, said by the table itself where it is only about whether it has
// an answer.
func shorter(c, then, otherwise migrate.Expression) migrate.Expression {
	if call.MatchString(then.Text) && c.Text == then.Text+` != ""` {
		return withDefault(then, otherwise)
	}
	return migrate.Choice(c, then, otherwise)
}

// withDefault gives a question to a table what it is to say where the table has none.
func withDefault(question, otherwise migrate.Expression) migrate.Expression {
	if text, ok := otherwise.Constant(); ok && text == "" {
		return question
	}
	return migrate.Member(strings.TrimSuffix(question.Text, ")") + ", " + otherwise.Text + ")")
}

// item is ${name{…}{…}}.
func (s scope) item(n expansion.Node) (migrate.Expression, error) {
	wrong := func(why string) (migrate.Expression, error) {
		return migrate.Expression{}, fmt.Errorf("${%s…} %s", n.Name, why)
	}
	if len(n.Arguments) == 0 {
		return wrong("has no arguments")
	}
	switch n.Name {
	case "lookup":
		return s.lookup(n)
	case "sg":
		if len(n.Arguments) == 3 {
			return s.substitute(n)
		}
	case "env":
		name, ok := constant(n.Arguments[0])
		if !ok {
			return wrong("cannot be converted because its variable name is not constant")
		}
		yes := s
		yes.value = migrate.Member("env." + name)
		then, _, err := s.branches(n, 1, yes)
		return then, err
	case "extract":
		return s.extract(n)
	}
	return wrong("cannot be converted")
}

// constant is the text of nodes without anything to expand.
func constant(t expansion.Text) (string, bool) {
	switch {
	case len(t) == 0:
		return "", true
	case len(t) == 1 && t[0].Kind == expansion.Literal:
		return t[0].Text, true
	}
	return "", false
}

// goPattern is a pattern as Go has it, an error if it cannot have it.
func goPattern(p string) (string, error) {
	if _, err := regexp.Compile(p); err != nil {
		return "", fmt.Errorf("the regular expression %s is not valid RE2 syntax: %w", p, err)
	}
	return p, nil
}

// substitute is ${sg{text}{pattern}{replacement}}: the last one is expanded again for
// each match.
func (s scope) substitute(n expansion.Node) (migrate.Expression, error) {
	subject, err := s.text(n.Arguments[0])
	if err != nil {
		return subject, err
	}
	pattern, ok := constant(n.Arguments[1])
	if !ok {
		return subject, fmt.Errorf("${sg…} cannot be converted because its pattern is not constant")
	}
	if pattern, err = goPattern(pattern); err != nil {
		return subject, err
	}
	replacement, ok := constant(n.Arguments[2])
	if !ok {
		return subject, fmt.Errorf("${sg…} cannot be converted because its replacement is not constant")
	}
	plain := regexp.QuoteMeta(pattern) == pattern
	if plain && !strings.Contains(replacement, "$") {
		return subject.Call("replace", migrate.Text(pattern), migrate.Text(replacement)), nil
	}
	again := s
	again.groups = func(i int) migrate.Expression { return migrate.Text("$" + strconv.Itoa(i)) }
	with, err := again.string(replacement)
	if err != nil {
		return subject, err
	}
	if plain {
		return subject.Call("replace", migrate.Text(pattern), with), nil
	}
	if _, known := with.Constant(); !known {
		return subject, fmt.Errorf("${sg…} cannot be converted because its replacement is not constant")
	}
	return subject.Call("replaceMatches", migrate.Text(pattern), with), nil
}

// extract is ${extract{number}{separators}{text}} or ${extract{key}{text}}.
func (s scope) extract(n expansion.Node) (migrate.Expression, error) {
	if number, ok := constant(n.Arguments[0]); ok && len(n.Arguments) >= 3 {
		i, err := strconv.Atoi(number)
		separator, known := constant(n.Arguments[1])
		if err != nil || i < 1 || !known || separator == "" {
			return migrate.Expression{}, fmt.Errorf("${extract{%s}…} cannot be converted", number)
		}
		e, err := s.text(n.Arguments[2])
		if err != nil {
			return e, err
		}
		field := migrate.Join(e, migrate.Text(strings.Repeat(separator[:1], i))).Call("split", migrate.Text(separator[:1])).Index(i - 1)
		yes := s
		yes.value = field
		then, _, err := s.branches(n, 3, yes)
		return then, err
	}
	if len(n.Arguments) < 2 {
		return migrate.Expression{}, fmt.Errorf("${extract…} is missing an argument")
	}
	key, err := s.text(n.Arguments[0])
	if err != nil {
		return key, err
	}
	from, err := s.text(n.Arguments[1])
	if err != nil {
		return key, err
	}
	name, isEnv := strings.CutPrefix(from.Text, "env.")
	if !isEnv || strings.ContainsAny(name, " (") {
		return s.pair(n, key, from)
	}
	table := s.result.Lookup(name, migrate.Row{}.With("pairs", "${env."+name+"}"))
	return s.found(n, 2, table.Call("get", key), present(table, key))
}

// pair is ${extract{key}{text}}, whose text has key=value or key="a value" between blanks.
func (s scope) pair(n expansion.Node, key, from migrate.Expression) (migrate.Expression, error) {
	name, known := key.Constant()
	if !known {
		return key, errors.New("${extract…} cannot be converted because its key is not constant")
	}
	pattern := `(?is)^(?:[^\s="]+\s*=\s*(?:"[^"]*"|[^\s"]*)\s+|\s)*?` + regexp.QuoteMeta(strings.TrimSpace(name)) + `\s*=\s*(?:"([^"]*)"|(\S*)).*$|^.*$`
	yes := s
	yes.value = from.Call("replaceMatches", migrate.Text(pattern), migrate.Text("$1$2"))
	then, otherwise, err := s.branches(n, 2, yes)
	if err != nil || len(n.Arguments) == 2 {
		return then, err
	}
	return migrate.Choice(migrate.Relation(yes.value, "!=", migrate.Text("")), then, otherwise), nil
}

// found is what a lookup's yes and no make of an answer.
func (s scope) found(n expansion.Node, from int, answer, is migrate.Expression) (migrate.Expression, error) {
	yes := s
	yes.value = answer
	then, otherwise, err := s.branches(n, from, yes)
	switch {
	case err != nil:
		return answer, err
	case then.Text == answer.Text:
		return withDefault(answer, otherwise), nil
	}
	return migrate.Choice(is, then, otherwise), nil
}
