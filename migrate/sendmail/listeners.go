package sendmail

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"quorumta/internal/netutil"
	"quorumta/migrate"
)

// listener is a Sendmail daemon with its modifiers.
type listener struct{ name, host, port, flags string }

// isPublic reports whether other machines can connect to the listener.
func (l listener) isPublic() bool {
	addr, err := netip.ParseAddr(l.host)
	return err != nil || !addr.IsLoopback()
}

// parseKeyValues returns the comma-separated key=value pairs in args. As in Sendmail, the first letter identifies a key.
func parseKeyValues(args []string) (pairs [][2]string) {
	for part := range strings.SplitSeq(strings.Join(args, ","), ",") {
		if key, value, _ := strings.Cut(strings.TrimSpace(part), "="); key != "" {
			pairs = append(pairs, [2]string{key[:1], strings.TrimSpace(value)})
		}
	}
	return pairs
}

// parseDaemon returns the listener that a DAEMON_OPTIONS call defines, and whether its address is valid. It reports
// the options and modifiers that are not converted.
func (c *conversion) parseDaemon(call *macroCall) (l listener, ok bool) {
	c.report(call, migrate.Converted, "listeners")
	for _, f := range parseKeyValues(call.Args) {
		// The keys are the first letters of Port, Addr and Modifiers.
		switch key := f[0]; {
		case strings.EqualFold(key, "P"):
			l.port = f[1]
		case strings.EqualFold(key, "A"):
			l.host = strings.TrimPrefix(f[1], "IPv6:")
		case strings.EqualFold(key, "M"):
			l.flags = f[1]
		case !strings.Contains("NnFfLl", key): // the name, address family and backlog
			c.report(call, migrate.MorePermissive, "the option "+key+"="+f[1]+" is not converted")
		}
	}
	for _, flag := range l.flags {
		if !strings.ContainsRune("asSAEO", flag) {
			c.report(call, migrate.MorePermissive, "the modifier "+string(flag)+" is not converted")
		}
	}
	l.port = cmp.Or(netutil.MailServicePort(l.port), l.port, "25")
	if l.host == "localhost" {
		l.host = "127.0.0.1"
	}
	addr, err := netip.ParseAddr(cmp.Or(l.host, "::"))
	if _, parseErr := strconv.ParseUint(l.port, 10, 16); err != nil || parseErr != nil {
		c.report(call, migrate.Stricter, "the listener is omitted because its address or port is not numeric; add it to listeners")
		return l, false
	}
	if addr.IsUnspecified() {
		l.host = ""
	}
	return l, true
}

// convertListeners adds a listener for each DAEMON_OPTIONS call and for Sendmail's default ports.
func (c *conversion) convertListeners() {
	calls := c.callsOf("DAEMON_OPTIONS")
	var all []listener
	if len(calls) == 0 {
		all = append(all, listener{port: "25"})
	}
	for _, call := range calls {
		if l, ok := c.parseDaemon(call); ok {
			all = append(all, l)
		}
	}
	if !c.claimFeature("no_default_msa", "no listener is added on port 587") {
		all = append(all, listener{port: "587"})
	}
	// A listener on all addresses serves both IP versions, and rules out others on its port.
	slices.SortStableFunc(all, func(a, b listener) int { return min(len(a.host), 1) - min(len(b.host), 1) })
	names := migrate.NameAllocator{}
	for _, l := range all {
		i := slices.IndexFunc(c.listeners, func(o listener) bool { return o.port == l.port && (o.host == "" || o.host == l.host) })
		if i < 0 {
			l.name = names.Reserve("port" + l.port)
			c.addListener(l)
		} else if o := c.listeners[i]; strings.Trim(o.flags, "EO") != strings.Trim(l.flags, "EO") {
			c.reportDefault("DAEMON_OPTIONS for port "+l.port, migrate.MorePermissive,
				"the daemons on this port have different modifiers, but share the listener "+o.name)
		}
	}
	if c.callsOf("FEATURE", "accept_unqualified_senders") == nil {
		c.reportGeneral("unqualified addresses", "only clients on this machine may use envelope addresses without a domain; widen listeners[].submission.from for others")
	}
}

// addListener adds a listener. Like Sendmail, it accepts bare line feeds and completes the headers of all clients.
func (c *conversion) addListener(l listener) {
	c.listeners = append(c.listeners, l)
	row := migrate.Mapping{}.With("name", l.name).With("address", net.JoinHostPort(l.host, l.port))
	// The modifier s selects implicit TLS, and S disables STARTTLS.
	switch hasCertificate := c.result.Sections.Get("tls") != nil; {
	case hasCertificate && strings.Contains(l.flags, "s"):
		row = row.With("tls", "implicit")
	case strings.Contains(l.flags, "s"):
		c.reportDefault("DAEMON_OPTIONS for port "+l.port, migrate.MorePermissive,
			"the listener does not use TLS, because there is no certificate; set tls and listeners[].tls")
	case hasCertificate && !strings.Contains(l.flags, "S"):
		row = row.With("tls", "offer")
	}
	row = c.result.WithBareLF(row, "Sendmail", c.Path)
	submission := migrate.Mapping{}.With("from", strings.TrimPrefix(c.localMachineNet().Text, "nets.")).
		With("headers_from", strings.TrimPrefix(c.result.AllNetworks().Text, "nets."))
	submission = submission.With("unqualified_for", c.mailboxDomains())
	if c.claimFeature("accept_unqualified_senders", "listeners[].submission applies to all clients") {
		submission = migrate.Mapping{}
	}
	c.result.Listeners = append(c.result.Listeners, row.With("submission", submission))
}

// mailboxDomains returns the domains whose mail goes to the local mailer, which leaves header addresses unqualified.
func (c *conversion) mailboxDomains() []string {
	if c.callsOf("FEATURE", "always_add_domain") != nil || c.callsOf("define", "MAIL_HUB", "LOCAL_RELAY", "confLOCAL_MAILER") != nil {
		return nil
	}
	domains := slices.Clone(c.local.words)
	for _, path := range c.local.files {
		for _, e := range c.readEntries(path) {
			if classWord.MatchString(e.key) {
				domains = append(domains, strings.ToLower(e.key))
			}
		}
	}
	slices.Sort(domains)
	return slices.Compact(domains)
}

// localMachineNet returns the network set of the addresses that Sendmail treats as the local machine.
func (c *conversion) localMachineNet() migrate.Expression {
	return c.result.AddNet("machine", []string{"127.0.0.1", "::1"})
}

// convertMilters adds a filter for each milter that Sendmail calls, in the same order.
func (c *conversion) convertMilters() {
	var order []string
	for i := range c.Calls {
		switch call := &c.Calls[i]; {
		case call.Name == "INPUT_MAIL_FILTER":
			order = append(order, call.Arg(0))
		case call.Name == "define" && call.Arg(0) == "confINPUT_MAIL_FILTERS":
			order = strings.FieldsFunc(call.Arg(1), func(r rune) bool { return strings.ContainsRune(",; \t\n", r) })
			c.report(call, migrate.Converted, "it selects and orders the filters")
		}
	}
	for _, name := range order {
		if call := cmp.Or(c.lastCall("INPUT_MAIL_FILTER", name), c.lastCall("MAIL_FILTER", name)); call != nil && !c.reported[call] {
			c.addMilter(call)
		}
	}
}

// addMilter adds the filter that a MAIL_FILTER or INPUT_MAIL_FILTER call defines.
func (c *conversion) addMilter(call *macroCall) {
	c.report(call, migrate.Converted, "filters")
	address := ""
	onError := "skip"
	// S= is the socket. F= is the action if the milter is down: T defers, R rejects, and the default skips the milter.
	for _, option := range parseKeyValues(call.Args[1:]) {
		kind, endpoint, _ := strings.Cut(option[1], ":")
		switch {
		case option[0] == "S" && (kind == "local" || kind == "unix"):
			address = endpoint
		case option[0] == "S" && (kind == "inet" || kind == "inet6"):
			port, host, _ := strings.Cut(endpoint, "@")
			if host == "" || host == "localhost" {
				host = map[string]string{"inet": "127.0.0.1", "inet6": "::1"}[kind]
			}
			address = net.JoinHostPort(strings.Trim(host, "[]"), port)
		case option[0] == "S" || (option[0] == "F" && option[1] == ""): // an unknown socket type sets no address, and an empty F= is the default
		case option[0] == "F":
			onError = ""
			if option[1] != "T" {
				c.report(call, migrate.Partial, "mail is deferred while the milter is down")
			}
		default:
			c.report(call, migrate.Partial, "the option "+option[0]+"="+option[1]+" is not converted; see filters[].timeout")
		}
	}
	if address == "" {
		c.report(call, migrate.MorePermissive, "the milter is omitted because its socket address cannot be parsed")
		return
	}
	c.result.Filters = append(c.result.Filters,
		migrate.Mapping{}.With("name", c.result.ReserveName(call.Arg(0))).With("milter", address).With("on_error", onError))
}
