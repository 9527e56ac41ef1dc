package postfix

import (
	"slices"
	"strings"

	"quorumta/migrate"
)

// ownerNotSender explains what happens to an alias that names the owner of a list.
const ownerNotSender = "an owner- alias does not become the envelope sender of its list's mail, so bounces go to the original sender; see routers[].errors_to"

// addAliasRouters adds a redirect router for each table in alias_maps, keyed by the local part.
func (c *routeConverter) addAliasRouters(cond migrate.Expression) {
	for _, spec := range splitList(c.main.value("alias_maps")) {
		if c.isMissingDefaultAliases(spec) {
			continue
		}
		spec = strings.TrimPrefix(spec, "proxy:")
		kind, path, _ := strings.Cut(spec, ":")
		redirect := migrate.Mapping{}
		switch kind {
		case "hash", "btree", "lmdb", "cdb", "dbm", "sdbm", "texthash":
			path = c.resolveQueuePath(path)
			redirect = redirect.With("files", []string{path})
		default:
			lookup, err := c.convertTable(spec)
			if err != nil {
				c.report(c.main, "alias_maps", migrate.Rerouted, err.Error()+"; the aliases in that table are not expanded")
				continue
			}
			redirect = redirect.With("data", lookup(exactKey("rcpt.local"), emptyString()).Text)
			if isEnabled(c.main, "owner_request_special") &&
				(c.mayMatch(spec, "owner-list") || strings.Contains(strings.ToLower(spec), "owner-") || drivers[kind] != "" || kind == "ldap") {
				c.report(c.main, "alias_maps", migrate.Changed, spec+" may have an entry owner-NAME for an alias; "+ownerNotSender)
			}
		}
		redirect = c.withAliasTransports(redirect.With("qualify_domain", c.main.value("myorigin")), path)
		// No delimiter is NUL, so withSuffixes skips none.
		c.addRouter("aliases", cond, c.withSuffixes(migrate.Mapping{}.With("redirect", redirect), "\x00"))
	}
	c.reportConverted("alias_maps", "the router aliases")
	c.reportConverted("owner_request_special", "owner- aliases are reported separately")
}

// withAliasTransports adds pipe and file transports to the redirect r if the alias file at path delivers to
// commands or files.
func (c *routeConverter) withAliasTransports(r migrate.Mapping, path string) migrate.Mapping {
	hasCommand := false
	hasFile := false
	hasMaildir := false
	for _, l := range c.readTable(path) {
		name, items, _ := strings.Cut(l.text, ":")
		if strings.HasPrefix(strings.ToLower(name), "owner-") && isEnabled(c.main, "owner_request_special") {
			c.result.AddEntry(migrate.ReportEntry{File: path, Line: l.line, Option: name, Outcome: migrate.Changed, Reason: ownerNotSender})
		}
		for item := range strings.SplitSeq(items, ",") {
			item = strings.Trim(strings.TrimSpace(item), `"`)
			hasCommand = hasCommand || strings.HasPrefix(item, "|")
			isPath := strings.HasPrefix(item, "/") && item != "/dev/null"
			hasMaildir = hasMaildir || (isPath && strings.HasSuffix(item, "/"))
			hasFile = hasFile || (isPath && !strings.HasSuffix(item, "/"))
		}
	}
	if hasCommand || hasFile || hasMaildir {
		c.result.AddEntry(migrate.ReportEntry{File: path, Option: "aliases for commands or files", Outcome: migrate.Stricter, Reason: migrate.SandboxedReason})
	}
	if hasCommand {
		c.addTransport(migrate.Mapping{}.With("name", "commands").With("pipe", migrate.Mapping{}.With("user", "nobody")))
		r = r.With("pipe_transport", "commands")
	}
	if hasFile || hasMaildir {
		kind := "mbox"
		settings := migrate.Mapping{}.With("user", "nobody") // the default value of default_privs
		if !hasFile {
			kind = "maildir"
			settings = migrate.Mapping{}
		}
		c.addTransport(migrate.Mapping{}.With("name", "files").With(kind, settings))
		r = r.With("file_transport", "files")
	}
	if hasFile && hasMaildir {
		c.report(c.main, "alias_maps", migrate.Stricter, "the aliases deliver to both Maildirs and files; aliases whose path ends in / need a separate redirect router with a maildir transport")
	}
	return r
}

// aliasesNeedForwarding reports whether the routers must tell the results of local aliases from other recipients:
// some may leave the machine, or a table would change those that stay.
func (c *routeConverter) aliasesNeedForwarding() bool {
	if c.rewritesRecipients || c.main.value("virtual_alias_maps") != "" ||
		!slices.Contains(splitList(c.main.value("mydestination")), c.main.value("myorigin")) ||
		slices.ContainsFunc(c.result.Routers, func(r migrate.Mapping) bool { return r.Get("name") == "forward" }) {
		return true
	}
	return slices.ContainsFunc(splitList(c.main.value("alias_maps")), func(spec string) bool {
		kind, path, _ := strings.Cut(strings.TrimPrefix(spec, "proxy:"), ":")
		return !slices.Contains(indexedTableTypes, kind) || slices.ContainsFunc(c.readTable(c.resolveQueuePath(path)), func(l logicalLine) bool {
			return strings.Contains(l.text, "@") || strings.Contains(l.text, ":include:")
		})
	})
}

// separateForwarding rearranges the routers to treat the results of aliases as local(8) does. A local result is
// delivered without canonical or virtual mapping. Any other is forwarded: it gets a Delivered-To header for the
// first alias, and is then mapped and routed like new mail. local is the index of the first router for local
// recipients, and remote that of the first one after them.
func (c *routeConverter) separateForwarding(local, remote int) {
	routers := c.result.Routers
	isLocal := c.isDeliveredLocally()
	var aliasRouters, nested []migrate.Mapping
	for _, r := range routers[local : local+c.aliasRouters] {
		r = slices.Clone(r)
		for i, k := range r {
			if settings, is := k.Value.(migrate.Mapping); is && k.Name == "redirect" && c.rewritesRecipients {
				r[i].Value = slices.Clip(settings).With("rewrite", "false")
			}
		}
		r = slices.Clip(r.With("redirect_router", "forwarded"))
		aliasRouters = append(aliasRouters, r)
		nested = append(nested, append(migrate.Mapping{}.With("name", "nested_"+r.Get("name").(string)), r[1:]...))
	}
	isForwarded := migrate.Not(isLocal)
	if t, err := c.convertTables(c.main.value("transport_maps")); err == nil && c.main.value("transport_maps") != "" {
		isForwarded = migrate.Or(isForwarded,
			migrate.And(migrate.Not(t(c.transportKey(), emptyString()).Call("matches", migrate.Text("^:?$"))), migrate.Not(c.tableSelects("local"))))
	}
	if moved, err := c.inAnyTable(c.main.value("relocated_maps"), "rcpt"); err == nil {
		isForwarded = migrate.Or(isForwarded, moved)
	}
	if slices.ContainsFunc(aliasRouters, func(r migrate.Mapping) bool { return r.Get("name") == "forward" }) {
		isForwarded = migrate.Or(isForwarded, migrate.Condition(forwardedToOtherUser))
	}
	forwarded := append(migrate.Mapping{}.With("name", "forwarded").WithCondition(isForwarded), redirectSettings(migrate.Member("rcpt.address"))...)
	if c.prependsDeliveredTo("forward") {
		forwarded = forwarded.With("headers_add", []string{
			migrate.Concat(migrate.Text("Delivered-To: "), firstAlias(slices.Concat(aliasRouters, nested)).Call("lowerAscii")).Text,
		})
	}
	c.result.Routers = slices.Concat(routers[:local], aliasRouters, migrate.Restrict(routers[remote:], migrate.Not(isLocal)),
		[]migrate.Mapping{forwarded}, nested, routers[local+c.aliasRouters:remote])
}

// forwardedToOtherUser is the condition that a .forward file names the recipient, who is not the file's owner.
const forwardedToOtherUser = `rcpt.history[0].router in ["forward", "nested_forward"] && ` +
	`rcpt.history[0].address.lowerAscii().replaceMatches("[+@].*", "") != rcpt.history[1].address.lowerAscii().replaceMatches("[+@].*", "")`
