package sendmail

import (
	"path/filepath"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// commandOrFile matches the value of an alias that delivers to a command or to a file.
var commandOrFile = lazyregexp.New(`(^|[\s,])"?[|/]`)

// convertAliases adds the routers for the alias files. qualify is the domain for bare user names.
func (c *conversion) convertAliases(local migrate.Expression, qualify string) {
	names, call := c.definition("ALIAS_FILE")
	if call == nil {
		names = c.settingsFile("aliases")
		if !migrate.FileMayExist(names) {
			names = "/etc/aliases"
		}
	}
	var files []string
	hasDetailAliases := false
	for _, file := range strings.FieldsFunc(names, func(r rune) bool { return r == ',' || r == ' ' }) {
		file = strings.TrimPrefix(strings.TrimPrefix(file, "hash:"), "btree:")
		if !strings.HasPrefix(file, "/") || !migrate.FileMayExist(file) {
			c.report(call, migrate.Rerouted, "the aliases in "+file+" are not used, because it is not an existing file")
			continue
		}
		c.report(call, migrate.Converted, "the router aliases")
		files = append(files, file)
		for _, e := range c.readEntries(file) {
			name, items, _ := strings.Cut(e.key+" "+e.value, ":")
			hasDetailAliases = hasDetailAliases || strings.Contains(name, "+")
			switch {
			case commandOrFile.MatchString(strings.ReplaceAll(items, "/dev/null", "")) || commandOrFile.MatchString(e.key):
				c.reportTableEntry(e, migrate.Stricter, "mail for this alias is deferred (451) until you set pipe_transport or file_transport in the router aliases")
			case strings.HasPrefix(strings.ToLower(name), "owner-"):
				c.reportTableEntry(e, migrate.Changed, "the owner does not become the envelope sender of the list's mail; add a router with errors_to")
			case strings.ContainsAny(name, "*@") && items != "":
				c.reportTableEntry(e, migrate.Rerouted, "this form of key is not converted, so the alias has no effect")
			}
		}
	}
	if len(files) == 0 {
		return
	}
	settings := migrate.Mapping{}.With("redirect", migrate.Mapping{}.With("files", files).With("key", "rcpt.local").With("qualify_domain", qualify))
	// Aliases with a +detail must be tried before the router that strips it.
	if hasDetailAliases {
		c.addRouter("exact_aliases", migrate.And(local, migrate.Member("rcpt.local").Call("contains", migrate.Text("+"))), settings)
	}
	c.addRouter("aliases", local, withDetail(slices.Clip(settings)))
}

// convertLocalDelivery adds the routers for local recipients without an alias. It returns the routers for the
// hosts that Sendmail passes such mail to.
func (c *conversion) convertLocalDelivery(local migrate.Expression, qualify string) (hubs []migrate.Mapping) {
	account := migrate.Member("rcpt.local.lowerAscii()")
	hasAccount := migrate.Relation(c.result.AddLookup("accounts", migrate.Mapping{}.With("file", "/etc/passwd")).Call("get", account), "!=", migrate.Text(""))
	isLocalUser := c.inClass(c.readClass("LOCAL_USER", "local_users"), "rcpt.local")
	for _, hub := range []struct {
		variable, router string
		cond             migrate.Expression
	}{{"LUSER_RELAY", "luser_relay", migrate.Not(hasAccount)}, {"MAIL_HUB", "hub", migrate.Always()}, {"LOCAL_RELAY", "local_relay", migrate.Always()}} {
		value, call := c.definition(hub.variable)
		if value == "" {
			continue
		}
		cond := migrate.And(local, migrate.And(migrate.Not(isLocalUser), hub.cond))
		settings := c.convertHosts(call, hub.router)
		m := nextHop.FindStringSubmatch(c.expandHost(value))
		if m == nil || !hostName.MatchString(m[2]) {
			c.report(call, migrate.Rerouted, "the recipient keeps its domain, whereas Sendmail replaces that with "+value)
			c.addRouter(hub.router, cond, withDetail(settings))
			continue
		}
		// Sendmail readdresses the mail to the hub's host name.
		to := migrate.Concat(migrate.Member("rcpt.local"), migrate.Member("rcpt.suffix"), migrate.Text("@"+m[2]))
		c.addRouter("to_"+hub.router, cond, withDetail(redirectTo(to).With("redirect_router", hub.router)))
		hubs = append(hubs, append(migrate.Mapping{}.With("name", hub.router), settings...))
	}
	if path, call := c.definition("confFORWARD_PATH"); call == nil || path != "" {
		rows, outcome, reason := c.result.ForwardRouters("forward", local, qualify, func(a migrate.Account) string { return a.Home + "/.forward" })
		for _, row := range rows {
			c.result.Routers = append(c.result.Routers, withDetail(row))
		}
		c.reportDefault("~/.forward", outcome, reason)
		if usesOtherForwardFiles(path) {
			c.report(call, migrate.Rerouted, "only ~/.forward is read; move the addresses in other forward files to the aliases")
		} else {
			c.report(call, migrate.Partial, "only ~/.forward is read")
		}
	}
	if mailer, call := c.definition("confLOCAL_MAILER"); mailer != "" && mailer != "local" { // it has its own users
		c.report(call, migrate.Stricter, "this mailer is not converted; local mail is deferred (451) until you set a transport in the router mailboxes")
		c.addRouter("mailboxes", local, redirectTo(migrate.Text(":defer: 451 4.3.5 Local delivery has not been migrated yet")))
		return hubs
	}
	c.result.Transports = append(c.result.Transports,
		migrate.Mapping{}.With("name", "accounts").With("mbox", migrate.Mapping{}.With("path", migrate.Concat(migrate.Text("/var/mail/"), account).Text)))
	c.addRouter("accounts", migrate.And(local, hasAccount), withDetail(migrate.Mapping{}.With("accept", "accounts")))
	c.addRouter("no_mailbox", local, redirectTo(migrate.Text(":fail: 550 5.1.1 User unknown")))
	c.reportGeneral("MAILER(`local')", "mail for the accounts in /etc/passwd is appended to /var/mail/NAME; procmail and other delivery agents are not run")
	return hubs
}

// usesOtherForwardFiles reports whether a search path for forward files omits ~/.forward, leads outside the home
// directory, or may find a variant such as ~/.forward+detail that an account has.
func usesOtherForwardFiles(path string) bool {
	items := strings.Split(path, ":")
	if !slices.Contains(items, "$z/.forward") || slices.ContainsFunc(items, func(item string) bool { return !strings.HasPrefix(item, "$z/.forward") }) {
		return true
	}
	return len(items) > 1 && slices.ContainsFunc(migrate.Accounts(), func(a migrate.Account) bool {
		variants, _ := filepath.Glob(a.Home + "/.forward[.+]*") // a malformed pattern matches nothing
		return len(variants) > 0
	})
}
