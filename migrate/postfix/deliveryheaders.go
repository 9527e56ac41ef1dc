package postfix

import (
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// aliasRouter matches the names of the routers for local aliases and .forward files.
var aliasRouter = lazyregexp.New(`^(nested_)?(aliases_?\d*|forward)$`)

// firstAlias returns the address that local(8) was given, before it expanded aliases and .forward files.
func firstAlias(routers []migrate.Mapping) migrate.Expression {
	var names []migrate.Expression
	for _, r := range routers {
		if name := r.Get("name").(string); aliasRouter.MatchString(name) {
			names = append(names, migrate.Text(name))
		}
	}
	if len(names) == 0 {
		return migrate.Member("rcpt.history[0].address")
	}
	return nearestAddress(migrate.Not(migrate.Relation(migrate.Member("a.router"), "in", migrate.List(names...))))
}

// nearestAddress returns the address of the first item a of rcpt.history that meets cond.
func nearestAddress(cond migrate.Expression) migrate.Expression {
	return migrate.Member(migrate.Member("rcpt.history").Call("filter", migrate.Member("a"), cond).Index(0).Text + ".address")
}

// originalRecipient returns the address before any alias was expanded. A BCC copy is a recipient of its own.
func (c *routeConverter) originalRecipient() migrate.Expression {
	if !slices.ContainsFunc(c.result.Routers, func(r migrate.Mapping) bool { return r.Get("copy") != nil }) {
		return nearestAddress(migrate.Condition(`a.router == ""`))
	}
	return nearestAddress(migrate.Condition(`a.router in ["", "bcc"]`))
}

// prependsDeliveredTo reports whether local(8) adds Delivered-To for a kind of delivery: command, file or forward.
func (c *routeConverter) prependsDeliveredTo(kind string) bool {
	const name = "prepend_delivered_header"
	c.reportConverted(name, "routers[].headers_add and the key delivered_to of transports")
	return slices.Contains(splitList(strings.ToLower(c.main.value(name))), kind)
}

// addDeliveryHeaders gives the transports that replace local(8) and virtual(8) the headers that those add, and
// the variables that describe the message's origin.
func (c *routeConverter) addDeliveryHeaders() {
	for _, t := range c.result.Transports {
		name := t.Get("name").(string)
		// The key after a transport's name is its type, and holds its settings.
		kind := t[1].Name
		isLocal := slices.Contains([]string{"accounts", "commands", "files"}, name)
		settings, ok := t[1].Value.(migrate.Mapping)
		if !ok || c.transportKind(name) != "" || (!isLocal && name != "maildirs" && name != "mboxes") {
			continue
		}
		settings = slices.Clip(settings).With("original_to", c.originalRecipient().Text)
		delivery := "file"
		if kind == "pipe" {
			settings = settings.With("environment", c.commandEnvironment(name == "accounts"))
			delivery = "command"
		}
		if isLocal && !c.prependsDeliveredTo(delivery) {
			settings = settings.With("delivered_to", emptyString().Text)
		} else if isLocal && c.aliasRouters > 0 {
			settings = settings.With("delivered_to", firstAlias(c.result.Routers).Text)
		}
		t[1].Value = settings
		if c.rewritesRecipients {
			c.result.AddEntry(migrate.ReportEntry{File: c.Main, Line: 1, Option: "X-Original-To", Outcome: migrate.Changed,
				Reason: "in local mailboxes, this header has the recipient after canonical mapping and masquerading, not before; check any filters that read it"})
		}
	}
}

// commandEnvironment returns the variables of a delivery command. As in local(8), shell metacharacters in them are
// replaced. Only a mailbox command has a router that separates the address extension.
func (c *routeConverter) commandEnvironment(mailbox bool) (variables migrate.Mapping) {
	list := [][2]string{
		{"ORIGINAL_RECIPIENT", c.originalRecipient().Text}, {"SASL_USERNAME", "client.login"}, {"CLIENT_HELO", "client.helo"},
		{"CLIENT_ADDRESS", `(message.report ? "" : string(client.ip))`}, {"CLIENT_HOSTNAME", `(client.name == "" ? "unknown" : client.name)`},
		{"LOCAL", "(rcpt.local + rcpt.suffix).lowerAscii()"},
	}
	if mailbox {
		list = append(list, [][2]string{
			{"SENDER", "sender.address"}, {"DOMAIN", "rcpt.domain"},
			{"RECIPIENT", `(rcpt.local + rcpt.suffix + "@" + rcpt.domain)`}, {"EXTENSION", `rcpt.suffix.lowerAscii().replaceMatches("^.", "")`},
		}...)
	}
	for _, v := range list {
		variables = variables.With(v[0], migrate.Member(v[1]).Call("replaceMatches", migrate.Text("[^0-9A-Za-z!@%_=+:,./-]"), migrate.Text("_")).Template())
	}
	c.result.ReportGeneral(c.Main, "variables of delivery commands",
		"CLIENT_PROTOCOL, SASL_METHOD and SASL_SENDER are not set, nor is EXTENSION for commands in aliases")
	return variables
}
