package exim

import (
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// parseClientSend returns the user name and password in client_send: "^user^password" for PLAIN, or ": user :
// password" for LOGIN. A doubled caret or colon is a literal one.
func parseClientSend(value string) ([]expansionText, error) {
	t, err := parseExpansion(value)
	if err != nil {
		return nil, err
	}
	list, _ := splitItems(t)
	var fields []expansionText
	items := 0
	for _, member := range list {
		if len(member) == 1 && member[0].Kind == nodeIf && len(member[0].Arguments) > 0 {
			if n := member[0]; testsTLS(n.Condition) && len(n.Arguments) == 1 {
				member = n.Arguments[0]
			} else if slices.ContainsFunc(n.Arguments[0], func(n expansionNode) bool { return strings.Contains(n.Text, "^") }) {
				return nil, errors.New("client_send cannot be converted because it chooses between several credentials")
			}
		}
		if len(member) == 0 {
			continue
		}
		items++
		fields = append(fields, nil)
		for _, n := range member {
			if n.Kind != nodeLiteral {
				fields[len(fields)-1] = append(fields[len(fields)-1], removeCaretEscaping(n))
				continue
			}
			// NUL stands in for a doubled caret while the text is split at single ones.
			for i, piece := range strings.Split(strings.ReplaceAll(n.Text, "^^", "\x00"), "^") {
				if i > 0 {
					fields = append(fields, nil)
				}
				if piece != "" {
					fields[len(fields)-1] = append(fields[len(fields)-1], expansionNode{Kind: nodeLiteral, Text: strings.ReplaceAll(piece, "\x00", "^")})
				}
			}
		}
	}
	if len(fields) < 2 {
		return nil, errors.New("client_send does not contain a user name and a password")
	}
	// PLAIN has a single item with three fields, of which the first is the authorization identity (RFC 4616).
	if len(fields) > items && (items > 1 || len(fields) != 3 || (fields[0] != nil && !reflect.DeepEqual(fields[0], fields[1]))) {
		return nil, errors.New("client_send is not of the form ^user^password; a caret or colon in either must be doubled")
	}
	return fields[len(fields)-2:], nil
}

// testsTLS reports whether a condition refers to the cipher of the outbound connection.
func testsTLS(c *ifCondition) bool {
	return slices.ContainsFunc(c.Operands, testsTLS) || slices.ContainsFunc(c.Arguments, func(t expansionText) bool {
		return isVariable(t, "tls_out_cipher") || isVariable(t, "tls_cipher")
	})
}

// removeCaretEscaping strips from n the ${sg…} calls that double carets for client_send, and undoubles the
// carets in its literals.
func removeCaretEscaping(n expansionNode) expansionNode {
	if n.Name == "sg" && len(n.Arguments) == 3 && len(n.Arguments[0]) == 1 {
		if separator, isConstant := constantText(n.Arguments[2]); isConstant && separator == "^^" {
			return removeCaretEscaping(n.Arguments[0][0])
		}
	}
	n.Text = strings.ReplaceAll(n.Text, "^^", "^")
	for i, t := range n.Arguments {
		n.Arguments[i] = slices.Clone(t)
		for j := range t {
			n.Arguments[i][j] = removeCaretEscaping(t[j])
		}
	}
	return n
}

// convertRelayAuth returns the transports[].smtp.auth settings for a transport, or nil if it does not
// authenticate.
func (c *conversion) convertRelayAuth(d driverConfig) migrate.Mapping {
	var options []configOption
	for _, name := range []string{"hosts_require_auth", "hosts_try_auth"} {
		if o, ok := findOption(d.Options, name); ok && o.Value != "" {
			options = append(options, o)
		}
	}
	if len(options) == 0 {
		return nil
	}
	login, user, secured, err := c.clientCredentials()
	cond := migrate.Never()
	for _, o := range options {
		condition := migrate.Never()
		if err == nil {
			condition, err = c.allHostsInList(o.Value, user)
		}
		cond = migrate.Or(cond, condition)
	}
	for _, o := range options {
		if err != nil {
			c.report(o, migrate.Stricter, err.Error()+"; outbound mail is sent without authentication until you set transports[].smtp.auth")
		}
		c.reportConverted(o, "transports[].smtp.auth")
	}
	if err != nil || cond.IsNever() {
		return nil
	}
	required, _ := findOption(d.Options, "hosts_require_tls")
	verified, _ := findOption(d.Options, "tls_verify_hosts")
	minSecurity := "clear"
	if secured || required.Value != "" {
		if c.verifiesAnyHost(verified) {
			minSecurity = ""
		} else {
			minSecurity = "tls"
		}
	}
	// Without hosts_require_auth, Exim sends mail unauthenticated if it cannot authenticate.
	optional := options[0].Name == "hosts_try_auth"
	if _, isConstant := user.Constant(); !optional && !isConstant && !strings.Contains(user.Text, nextHopHosts) && login.Get("password") != nil {
		// If the tables have no credentials, use a user without a password, which defers the mail.
		noUser := migrate.Relation(user, "==", migrate.Text(""))
		login = append(migrate.Mapping{}.With("user", migrate.Conditional(noUser, migrate.Text("unknown"), user).Template()), login[1:]...)
	}
	if optional {
		c.report(options[0], migrate.Partial,
			"converted to transports[].smtp.auth; "+withoutLogin[minSecurity]+"; mail is deferred if the credentials are rejected")
	}
	auth := append(migrate.Mapping{}.WithCondition(cond), login...).With("over", minSecurity).With("optional", optional).With("per_host", true)
	if !strings.Contains(cond.Text+user.Text, "site.hosts") {
		return auth.ForRouterHosts(nil)
	}
	return auth
}

// withoutLogin explains, for each value of auth.over, when optional authentication is skipped.
var withoutLogin = map[string]string{
	"clear": "mail is sent unauthenticated to a host that does not offer AUTH",
	"tls":   "mail is sent unauthenticated to a host that does not offer both TLS and AUTH",
	"":      "mail is sent unauthenticated (over TLS if available) to a host that lacks TLS, a valid certificate or AUTH",
}

// verifiesAnyHost reports whether the tls_verify_hosts option o can match any host.
func (c *conversion) verifiesAnyHost(o configOption) bool {
	names, isComplete := c.hostNames(o.Value, 0)
	return !isComplete || len(names) > 0
}

// authenticates reports whether transport d logs in to any host.
func authenticates(d driverConfig) bool {
	return slices.ContainsFunc(d.Options, func(o configOption) bool {
		return (o.Name == "hosts_require_auth" || o.Name == "hosts_try_auth") && o.Value != ""
	})
}

// clientCredentials returns the credentials from the first convertible client_send option. secured is set if
// they are sent only over TLS.
func (c *conversion) clientCredentials() (login migrate.Mapping, user migrate.Expression, secured bool, err error) {
	err = errors.New("no authenticator has a client_send option, so there are no credentials to convert")
	for _, d := range c.file.Drivers["authenticators"] {
		o, ok := findOption(d.Options, "client_send")
		if !ok {
			continue
		}
		if login != nil {
			c.reportConverted(o, "the credentials of the earlier authenticator are used for all mechanisms")
			continue
		}
		var fields []expansionText
		hostScope := scope{conversion: c, names: map[string]migrate.Expression{"host": c.hostVariable()}}
		fields, err = parseClientSend(o.Value)
		if err != nil {
			continue
		}
		var secret migrate.Expression
		user, err = hostScope.compile(fields[0])
		if err != nil {
			continue
		}
		condition, _ := findOption(d.Options, "client_condition")
		user, err = c.restrictUser(user, condition.Value)
		if err != nil {
			return nil, user, false, err
		}
		if password := fields[1]; len(password) == 1 && password[0].Name == "readfile" {
			file, _ := constantText(password[0].Arguments[0])
			login = migrate.Mapping{}.With("user", user.Template()).With("password_file", file)
		} else {
			secret, err = hostScope.compile(password)
			if err != nil {
				continue
			}
			login = migrate.Mapping{}.With("user", user.Template()).With("password", secret.Template())
		}
		c.credentialsUseHost = strings.Contains(user.Text+secret.Text, nextHopHosts)
		secured = strings.Contains(o.Value+condition.Value, "_cipher")
		if !strings.Contains(o.Value, "{^^}") { // the expansion does not double the carets itself
			c.checkValues(o.Value, func(value string) bool { return strings.Contains(value, "^^") },
				"Exim sends ^^ in credentials as ^, but now both carets are sent; remove one")
		}
		c.reportConverted(condition, "transports[].smtp.auth")
		c.reportConverted(o, "transports[].smtp.auth")
	}
	return login, user, secured, err
}

// restrictUser returns an expression for user that is empty unless a client_condition is met. A condition about
// TLS is left to auth.over.
func (c *conversion) restrictUser(user migrate.Expression, condition string) (migrate.Expression, error) {
	if condition == "" || strings.Contains(condition, "_cipher") {
		return user, nil
	}
	t, err := parseExpansion(condition)
	if err != nil {
		return user, err
	}
	met, err := c.defaultScope().compileBool(t)
	if err != nil || !testsEnvironment.MatchString(met.Text) {
		return user, errors.New("client_condition cannot be converted because it tests something other than TLS or an environment variable")
	}
	return migrate.Conditional(met, user, migrate.Text("")), nil
}

// testsEnvironment matches a condition that is always true, or true if an environment variable is set.
var testsEnvironment = lazyregexp.New(`^(true|env\.\w+ != "")$`)

// allHostsInList returns a condition that every next hop is in the host list value, so that the password is
// sent to no other host.
func (c *conversion) allHostsInList(value string, user migrate.Expression) (migrate.Expression, error) {
	if isEveryHost(value) {
		return migrate.Always(), nil
	}
	if e, err := c.defaultScope().compileString(value); err == nil && strings.HasPrefix(value, "${if") { // all hosts or none
		all := migrate.TestString(e, isEveryHost, func(migrate.Expression) migrate.Expression { return migrate.Never() })
		if texts := e.PossibleLiterals(); testsEnvironment.MatchString(all.Text) && len(texts) > 0 && strings.Trim(strings.Join(texts, ""), "*") == "" {
			return all, nil
		}
	}
	names, isComplete := c.hostNames(value, 0)
	switch {
	case !isComplete && strings.Contains(user.Text, nextHopHosts): // a table determines which hosts have credentials
		return migrate.Always(), nil
	case !isComplete:
		return migrate.Never(), errors.New("the host list cannot be converted because it contains items other than host names")
	}
	h := migrate.Member("h")
	// The first matching item decides, so the condition is built from the end. A list that ends with a negated item
	// matches all other hosts.
	condition := migrate.Never()
	if len(names) > 0 && strings.HasPrefix(names[len(names)-1], "!") {
		condition = migrate.Always()
	}
	for _, name := range slices.Backward(names) {
		name, negated := strings.CutPrefix(name, "!")
		matches := migrate.Relation(h, "==", migrate.Text(name))
		if end, wildcard := strings.CutPrefix(name, "*"); wildcard {
			matches = h.Call("endsWith", migrate.Text(end))
		}
		for _, host := range slices.Sorted(maps.Keys(c.canonical)) {
			if host != name && c.listMatchesHost([]string{name}, host) {
				matches = migrate.Or(matches, migrate.Relation(h, "==", migrate.Text(host)))
			}
		}
		if negated {
			condition = migrate.And(migrate.Not(matches), condition)
		} else {
			condition = migrate.Or(matches, condition)
		}
	}
	return migrate.Member(nextHopHosts).Call("all", h, condition), nil
}

// isEveryHost reports whether a host list of an smtp transport matches whichever host it connects to.
func isEveryHost(value string) bool {
	return value == "*" || value == "$host" || value == "$host_address"
}

// hostNames returns the items of a host list, keeping any "!" and "*". isComplete is false if the list has items
// other than names, such as networks or lookups.
func (c *conversion) hostNames(value string, depth int) (names []string, isComplete bool) {
	if isEveryHost(value) {
		return []string{"*"}, true
	}
	t, err := parseExpansion(value)
	if err != nil || depth > maxDepth {
		return nil, false
	}
	list, _ := splitItems(t)
	for _, m := range list {
		text, ok := constantText(m)
		if i := slices.IndexFunc(c.file.Lists, func(l configOption) bool { return "+"+l.Name == text }); ok && i >= 0 {
			inner, isComplete := c.hostNames(c.file.Lists[i].Value, depth+1)
			if !isComplete || slices.ContainsFunc(inner, func(name string) bool { return name[0] == '!' }) {
				return nil, false
			}
			names = append(names, inner...)
			continue
		}
		if !ok || strings.ContainsAny(text, "+^;/@[?") {
			return nil, false
		}
		names = append(names, strings.ToLower(strings.ReplaceAll(text, " ", "")))
	}
	if len(names) > 0 && names[0] == "!*" { // it matches no host
		return nil, true
	}
	return names, true
}

// optionMatchesHosts reports whether a host list option of transport d matches any of a router's hosts. If
// that cannot be determined at import time, it returns false and adds a report line.
func (c *conversion) optionMatchesHosts(d driverConfig, option string, hosts []string) bool {
	o, ok := findOption(d.Options, option)
	if !ok {
		return false
	}
	names, isComplete := c.hostNames(o.Value, 0)
	if isComplete && (len(names) == 0 || (len(names) == 1 && names[0] == "*")) {
		c.reportConverted(o, "routers[].tls")
		return len(names) == 1
	}
	if !isComplete || len(hosts) == 0 {
		c.report(o, migrate.MorePermissive, "this option is not applied to hosts that come from DNS or a table; add a separate router with a tls setting for that mail")
		return false
	}
	c.reportConverted(o, "routers[].tls")
	return slices.ContainsFunc(hosts, func(host string) bool { return c.listMatchesHost(names, host) })
}

// withTLSMode returns the router row with the TLS mode that transport d requires for its hosts.
func (c *conversion) withTLSMode(row migrate.Mapping, d driverConfig) migrate.Mapping {
	var hosts []string
	entries, _ := row.Get("hosts").([]string)
	for _, host := range entries {
		host = strings.ToLower(strings.Split(host, ":")[0])
		if !strings.ContainsAny(host, "$[/") {
			hosts = append(hosts, host)
		}
	}
	// If any entry is not a plain host name, the router's hosts are treated as unknown.
	if len(hosts) < len(entries) {
		hosts = nil
	}
	if sni, _ := findOption(d.Options, "tls_sni"); sni.Value == "$host" || slices.Equal(hosts, []string{strings.ToLower(sni.Value)}) {
		c.reportConverted(sni, migrate.NotNeededPrefix+"the name of the host is always sent")
	}
	required := c.optionMatchesHosts(d, "hosts_require_tls", hosts)
	verified := c.optionMatchesHosts(d, "tls_verify_hosts", hosts)
	avoided := c.optionMatchesHosts(d, "hosts_avoid_tls", hosts)
	requireAuth, _ := findOption(d.Options, "hosts_require_auth")
	if o, _ := findOption(d.Options, "tls_verify_hosts"); !verified && authenticates(d) && c.verifiesAnyHost(o) {
		c.report(o, migrate.Stricter, "hosts outside this list may also need a valid certificate to receive the credentials; if one has a private CA or a self-signed certificate, add that to transports[].smtp.tls.ca")
	}
	switch {
	case verified && (required || requireAuth.Value != ""):
		return row.With("tls", "verify")
	case required:
		return row.With("tls", "require")
	case avoided:
		return row.With("tls", "off")
	case verified:
		o, _ := findOption(d.Options, "tls_verify_hosts")
		c.report(o, migrate.Partial, "if a host's certificate is invalid, mail is still sent over TLS, whereas Exim falls back to plaintext")
	}
	return row
}
