package exim

import (
	"net/netip"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// convertAuthenticators converts the server side of the authenticators to backends in logins.
func (c *conversion) convertAuthenticators() {
	for _, d := range c.file.Drivers["authenticators"] {
		kind, _ := findOption(d.Options, "driver")
		c.reportAdvertising(d)
		c.reportConverted(configOption{configLine: d.configLine}, "converted to logins (inbound) or transports[].smtp.auth (outbound)")
		for _, name := range []string{
			"driver", "public_name", "server_prompts", "server_set_id", "server_advertise_condition",
			"server_mail_auth_condition", "client_name", "client_secret",
		} {
			if o, ok := findOption(d.Options, name); ok {
				c.reportConverted(o, "PLAIN and LOGIN are offered to clients; outbound authentication uses the credentials from client_send")
			}
		}
		if kind.Value == "dovecot" {
			if o, ok := findOption(d.Options, "public_name"); ok && !strings.EqualFold(o.Value, "PLAIN") && !strings.EqualFold(o.Value, "LOGIN") {
				c.report(o, migrate.Stricter, "the SASL mechanism "+o.Value+" is not offered; clients must use PLAIN or LOGIN")
			}
			if o, ok := findOption(d.Options, "server_socket"); ok {
				c.addLoginBackend(migrate.Mapping{}.With("dovecot", o.Value), "dovecot")
				c.reportConverted(o, "logins[].dovecot")
			}
			continue
		}
		o, ok := findOption(d.Options, "server_condition")
		if !ok {
			continue
		}
		mechanism, _ := findOption(d.Options, "public_name")
		// Exim has the credentials of PLAIN in $auth2 and $auth3, and those of LOGIN in $auth1 and $auth2.
		user := "auth2"
		password := "auth3"
		if strings.EqualFold(mechanism.Value, "LOGIN") {
			user = "auth1"
			password = "auth2"
		}
		if kind.Value != "plaintext" {
			c.report(o, migrate.Stricter, "the SASL mechanism "+mechanism.Value+" is not converted; clients must use PLAIN or LOGIN")
			continue
		}
		row, name := c.convertServerCondition(o.Value, user, password)
		if row == nil {
			c.report(o, migrate.Stricter, "the password check cannot be converted; SMTP AUTH is unavailable until you add a backend to logins")
			continue
		}
		c.addLoginBackend(row, name)
		c.reportConverted(o, "logins")
	}
}

// requiresTLS matches an expansion that tests whether the client uses TLS, and otherVariable any other variable.
var (
	requiresTLS   = lazyregexp.New(`(\$\{?|def:)tls_(in_)?cipher`)
	otherVariable = lazyregexp.New(`\$\w|def:|lookup`)
)

// reportAdvertising reports a server authenticator that the listeners offer to other clients than Exim does.
func (c *conversion) reportAdvertising(d driverConfig) {
	hosts, restricted := c.option("auth_advertise_hosts")
	if (restricted && hosts == "") || !isServerAuthenticator(d) {
		return
	}
	condition, _ := findOption(d.Options, "server_advertise_condition")
	if otherVariable.MatchString(requiresTLS.ReplaceAllString(condition.Value, "")) {
		c.report(condition, migrate.MorePermissive, "the condition is not converted; SMTP AUTH is offered to all clients that use TLS, and to no others")
	} else if !requiresTLS.MatchString(hosts+condition.Value) && c.plaintextLoginNetworks() == nil {
		c.report(configOption{configLine: d.configLine}, migrate.Stricter,
			"Exim also offers this authenticator without TLS; clients need TLS to log in, unless listeners[].plaintext_logins names their network")
	}
}

// plaintextLoginNetworks returns the networks from which Exim accepts PLAIN or LOGIN without TLS, or "*" for all
// clients. It returns nil if there are none, or if that depends on more than the client's address.
func (c *conversion) plaintextLoginNetworks() []string {
	offered := false
	for _, d := range c.file.Drivers["authenticators"] {
		if _, conditional := findOption(d.Options, "server_advertise_condition"); conditional {
			return nil
		}
		mechanism, _ := findOption(d.Options, "public_name")
		if isServerAuthenticator(d) && slices.Contains([]string{"PLAIN", "LOGIN"}, strings.ToUpper(mechanism.Value)) {
			offered = true
		}
	}
	acl, _ := c.option("acl_smtp_auth")
	hosts, _ := c.option("auth_advertise_hosts")
	if !offered || acl != "" || strings.Contains(hosts, "$") {
		return nil
	}
	networks := c.optionItems("auth_advertise_hosts", "*")
	for _, item := range networks {
		_, addrErr := netip.ParseAddr(item)
		_, prefixErr := netip.ParsePrefix(item)
		if item != "*" && addrErr != nil && prefixErr != nil {
			return nil
		}
	}
	return networks
}

// isServerAuthenticator reports whether an authenticator checks the passwords of clients.
func isServerAuthenticator(d driverConfig) bool {
	return slices.ContainsFunc(d.Options, func(o configOption) bool { return o.Name == "server_condition" || o.Name == "server_socket" })
}

// withLogins adds the authentication settings to a listener that has its TLS mode.
func (c *conversion) withLogins(row migrate.Mapping) migrate.Mapping {
	networks := c.plaintextLoginNetworks()
	backends := c.listenerLogins(row.Get("tls") != nil || networks != nil)
	row = row.With("logins", backends)
	switch {
	case backends == nil || networks == nil || row.Get("tls") == "implicit":
		return row
	case slices.Contains(networks, "*"):
		return c.result.WithPlaintextLogins(row, c.result.AllNetworks(), c.Path)
	}
	return c.result.WithPlaintextLogins(row, c.result.AddNet("auth_hosts", networks), c.Path)
}

// listenerLogins returns the names of the authentication backends for a listener. It gets none unless it can accept
// passwords, with or without TLS.
func (c *conversion) listenerLogins(acceptsPasswords bool) (names []string) {
	o, set := findOption(c.file.Main, "auth_advertise_hosts")
	switch {
	case len(c.result.Logins) == 0 || (set && o.Value == ""):
		return nil
	case !acceptsPasswords:
		c.report(o, migrate.Stricter, "SMTP AUTH requires TLS, so users cannot authenticate on a listener that has no certificate")
		return nil
	case (set && !strings.Contains(o.Value, "*")) || strings.Contains(o.Value, "!*") || strings.HasPrefix(o.Value, "!"):
		c.report(o, migrate.MorePermissive, "SMTP AUTH is offered to clients on all networks, over TLS")
	}
	for _, l := range c.result.Logins {
		names = append(names, l.Get("name").(string))
	}
	return names
}

// addLoginBackend adds an authentication backend, unless an identical one exists.
func (c *conversion) addLoginBackend(row migrate.Mapping, name string) {
	for _, existing := range c.result.Logins {
		if existing[1].Name == row[0].Name && existing[1].Value == row[0].Value {
			return
		}
	}
	c.result.Logins = append(c.result.Logins, append(migrate.Mapping{}.With("name", c.result.ReserveName(name)), row...))
}

// saslauthd matches a server_condition that only queries saslauthd.
var saslauthd = lazyregexp.New(`^\$\{if\s+saslauthd\s*\{(\s*\{[^{}]*\}){2,4}\s*\}\s*(\{(1|yes|true)\}\s*(\{(0|no|false)?\})?)?\s*\}$`)

// convertServerCondition converts a server_condition to the settings and name of an authentication backend, or
// returns nil. user and password name the Exim variables that hold the credentials.
func (c *conversion) convertServerCondition(value, user, password string) (migrate.Mapping, string) {
	if saslauthd.MatchString(value) {
		return migrate.Mapping{}.With("saslauthd", "/run/saslauthd/mux"), "saslauthd"
	}
	t, err := parseExpansion(value)
	if err != nil || len(t) != 1 {
		return nil, ""
	}
	// user[4:] and password[4:] are the equivalent numeric variables, such as $2 for $auth2.
	s := scope{conversion: c, names: map[string]migrate.Expression{
		user: migrate.Member("login"), password: migrate.Member("password"), user[4:]: migrate.Member("login"), password[4:]: migrate.Member("password"),
	}}
	n := t[0]
	if n.Kind == nodeItem && n.Name == "lookup" && len(n.Arguments) > 2 { // the comparison is inside the lookup
		if inner := n.Arguments[2]; len(inner) == 1 && inner[0].Kind == nodeIf {
			bare := n
			bare.Arguments = n.Arguments[:2]
			if result, err := s.compileLookup(bare); err == nil {
				s.value = result
				n = inner[0]
			}
		}
	}
	if n.Kind != nodeIf {
		return nil, ""
	}
	return s.convertPasswordCheck(n.Condition)
}

// convertPasswordCheck converts a condition that compares the password with a stored one to the settings and
// name of an authentication backend, or returns nil.
func (s scope) convertPasswordCheck(c *ifCondition) (migrate.Mapping, string) {
	if c.Negated {
		return nil, ""
	}
	isPlaintext := false
	switch c.Name {
	case "and": // one operand compares, and the others may only test for non-empty values
		for _, inner := range c.Operands {
			if row, name := s.convertPasswordCheck(inner); row != nil && (inner.Name == "crypteq" || len(c.Operands) == 1) &&
				!slices.ContainsFunc(c.Operands, func(stored *ifCondition) bool {
					return stored != inner && !isNotEmpty(stored)
				}) {
				return row, name
			}
		}
		return nil, ""
	case "inlist":
		return s.convertCredentialList(c)
	case "eq":
		isPlaintext = true
	case "crypteq": // compares with a hash, so plain stays false
	default:
		return nil, ""
	}
	// The password may be either argument.
	for i := range 2 {
		given, err := s.compile(c.Arguments[i])
		stored, err2 := s.compile(c.Arguments[1-i])
		if err != nil || err2 != nil || given.Text != "password" || strings.Contains(stored.Text, "password") {
			continue
		}
		if _, isConstant := stored.Constant(); isConstant {
			return nil, ""
		}
		row := migrate.Mapping{}.With("password", stored.Text)
		if isPlaintext {
			row = row.With("plain", true)
		}
		return row, "staff"
	}
	return nil, ""
}

// isNotEmpty reports whether c only tests that a string is not empty.
func isNotEmpty(c *ifCondition) bool {
	return (c.Name == "def" && !c.Negated) || (c.Name == "eq" && c.Negated && (len(c.Arguments[0]) == 0 || len(c.Arguments[1]) == 0))
}

// convertCredentialList converts an inlist condition on an environment variable of the form "name:password
// name:password" to an authentication backend, or returns nil.
func (s scope) convertCredentialList(c *ifCondition) (migrate.Mapping, string) {
	pair, err := s.compile(c.Arguments[0])
	separator, rest := cutSeparator(c.Arguments[1])
	list, err2 := s.compile(rest)
	if err != nil || err2 != nil || pair.Text != `login + ":" + password` {
		return nil, ""
	}
	list, separator = unwrapSpaceSeparated(list, separator)
	if !envVariable.MatchString(list.Text) || separator != ' ' {
		return nil, ""
	}
	table := s.result.AddLookup(strings.TrimPrefix(list.Text, "env."), migrate.Mapping{}.With("pairs", list.Template()))
	return migrate.Mapping{}.With("password", table.Call("get", migrate.Member("login")).Text).With("plain", true), "staff"
}
