package postfix

import (
	"slices"
	"strings"

	"quorumta/migrate"
)

// addForwardRouters adds the routers for the .forward files of local accounts.
func (c *routeConverter) addForwardRouters(isLocal migrate.Expression) {
	if c.main.raw("forward_path") == "" {
		c.reportConverted("forward_path", ".forward files are not read")
		return
	}
	rows, outcome, reason := c.result.ForwardRouters("forward",
		isLocal, c.main.value("myorigin"), func(a migrate.Account) string { return a.Home + "/.forward" })
	for _, row := range rows {
		c.result.Routers = append(c.result.Routers, c.withSuffixes(row, "\x00"))
	}
	if len(rows) > 0 {
		c.result.AddEntry(migrate.ReportEntry{File: c.Main, Option: "~/.forward", Outcome: outcome, Reason: reason})
	}
}

// addAccountDelivery adds the router and transport that deliver to local accounts, through mailbox_command or
// to an mbox file or Maildir.
func (c *routeConverter) addAccountDelivery(isLocal migrate.Expression) {
	m := c.main
	account := migrate.Member("rcpt.local.lowerAscii()")
	known := migrate.And(isLocal, isFound(c.result.AddLookup("accounts", migrate.Mapping{}.With("file", "/etc/passwd")).Call("get", account)))
	if m.raw("mailbox_command") != "" {
		c.addTransport(migrate.Mapping{}.With("name", "accounts").With("pipe", mailboxCommand(m.raw("mailbox_command"))))
		c.addRouter("accounts", known, c.withSuffixes(migrate.Mapping{}.With("accept", "accounts"), "\x00"))
		c.reportConverted("mailbox_command", "the transport accounts")
		if program := migrate.SetIDProgram(strings.Fields(m.raw("mailbox_command"))); program != "" {
			c.report(m, "mailbox_command", migrate.Stricter, program+migrate.LosesPrivilegesReason)
		}
		for _, name := range []string{"home_mailbox", "mail_spool_directory"} {
			c.reportConverted(name, migrate.NotNeededPrefix+"mailbox_command takes precedence")
		}
		return
	}
	location := m.value("mail_spool_directory")
	name := "mail_spool_directory"
	path := migrate.Concat(migrate.Text(strings.TrimSuffix(location, "/")+"/"), account)
	if own := m.value("home_mailbox"); own != "" {
		location = own
		name = "home_mailbox"
		path = migrate.Concat(c.result.HomeDir(), migrate.Text("/"+strings.TrimSuffix(own, "/")))
		c.report(m, name, migrate.Stricter, "the transport \"accounts\" writes to each user's home directory"+migrate.HiddenHomesReason)
	}
	kind := "mbox"
	if strings.HasSuffix(location, "/") {
		kind = "maildir"
	}
	c.addTransport(migrate.Mapping{}.With("name", "accounts").With(kind, migrate.Mapping{}.With("path", path.Text)))
	c.addRouter("accounts", known, c.withSuffixes(migrate.Mapping{}.With("accept", "accounts"), "\x00"))
	c.reportConverted(name, "the transport accounts")
}

// mailboxCommand returns the settings of a pipe transport that runs command in a shell as the recipient's
// account. Untrusted input reaches the command only through commandEnvironment.
func mailboxCommand(command string) migrate.Mapping {
	return migrate.Mapping{}.With("command", []string{"/bin/sh", "-c", strings.ReplaceAll(command, "${", `${"${"}`)}).
		With("account", migrate.RecipientAccount().Text).With("from_line", true)
}

// addVirtualMailboxes adds the routers and transports for virtual_mailbox_domains.
func (c *routeConverter) addVirtualMailboxes() {
	m := c.main
	isVirtual := migrate.Or(c.domainInParameter(m, "virtual_mailbox_domains", "rcpt.domain"), c.tableSelects("virtual"))
	if isVirtual.IsNever() {
		return
	}
	transport, _, _ := strings.Cut(m.value("virtual_transport"), ":")
	accounts := migrate.Accounts()
	ownerIndex := slices.IndexFunc(accounts, func(a migrate.Account) bool { return "static:"+a.UID == m.value("virtual_uid_maps") })
	c.deliversVirtual = c.transportKind(transport) == "virtual" || (!c.tableSelects("virtual").IsNever() && !c.usesDatabase("transport_maps"))
	if c.transportKind(transport) == "virtual" && ownerIndex < 0 {
		c.report(m, "virtual_uid_maps", migrate.Stricter, "virtual mailboxes are converted only for static:UID with an account that exists on this machine; create the account and import again")
	}
	if c.transportKind(transport) != "virtual" || ownerIndex < 0 || m.value("virtual_mailbox_base") == "" {
		c.routeOrDefer("mailboxes", "virtual_transport", isVirtual)
		return
	}
	location, ok := c.routingLookup("virtual_mailbox_maps", c.addressKey("rcpt"))
	if !ok {
		return
	}
	// As in virtual(8), a location that ends with a slash is a Maildir, and any other is an mbox file.
	path := migrate.Concat(migrate.Text(strings.TrimSuffix(m.value("virtual_mailbox_base"), "/")+"/"),
		location.Call("replaceMatches", migrate.Text("/$"), emptyString()))
	settings := migrate.Mapping{}.With("path", path.Text).With("user", accounts[ownerIndex].Name)
	c.addTransport(migrate.Mapping{}.With("name", "maildirs").With("maildir", settings))
	c.addTransport(migrate.Mapping{}.With("name", "mboxes").With("mbox", settings))
	c.addRouter("mailboxes", migrate.And(isVirtual, location.Call("endsWith", migrate.Text("/"))), migrate.Mapping{}.With("accept", "maildirs"))
	c.addRouter("mailboxes", migrate.And(isVirtual, isFound(location)), migrate.Mapping{}.With("accept", "mboxes"))
	c.addUnknownUserRouter("virtual mailbox", isVirtual)
	for _, name := range []string{"virtual_transport", "virtual_mailbox_base", "virtual_uid_maps", "virtual_gid_maps"} {
		c.reportConverted(name, "the transport maildirs")
	}
}

// routeOrDefer adds a router for the transport that the named parameter specifies. If that transport cannot be
// converted, the router defers the mail.
func (c *routeConverter) routeOrDefer(router, name string, cond migrate.Expression) {
	if c.routeToTransport(router, name, cond) {
		return
	}
	transport, _, _ := strings.Cut(c.main.value(name), ":")
	c.report(c.main, name, migrate.Stricter,
		"the transport "+transport+" cannot be converted; its mail is deferred (451) until you set a destination in the router "+router)
	c.addRouter(router, cond, redirectSettings(migrate.Text(":defer: 451 4.3.5 "+transport+" has not been migrated yet")))
}

// socketPath resolves a socket path as the named transport sees it. For a chrooted transport, queue_directory
// is the root.
func (c *routeConverter) socketPath(transport, path string) string {
	if slices.ContainsFunc(c.services, func(s service) bool { return s.kind == "unix" && s.name == transport && s.chroot }) {
		path = strings.TrimPrefix(path, "/")
	}
	return c.resolveQueuePath(path)
}
