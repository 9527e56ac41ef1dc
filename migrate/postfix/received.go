package postfix

import (
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
)

// postfixClause matches the parts of a pattern that only the Received header of Postfix can satisfy.
var postfixClause = lazyregexp.New(`(?i)postfix|authenticated.{1,4}sender|from.{1,4}userid|using.{1,4}TLS`)

// expectsPostfixHeader reports whether an entry treats the Received header that Postfix adds differently from the
// one that a node adds.
func (c *conversion) expectsPostfixHeader(h headerCheck) bool {
	if !h.mayMatch("received:") {
		return false
	}
	name := c.main.value("mail_name")
	if slices.ContainsFunc(h.patterns(), func(p pattern) bool {
		return postfixClause.MatchString(p.expr) || (name != "" && strings.Contains(strings.ToLower(p.expr), `\(`+strings.ToLower(name)))
	}) {
		return true
	}
	for _, client := range []struct{ inPostfix, here string }{{"unknown ", ""}, {"pc.example ", "pc.example "}} {
		for _, protocol := range []string{"ESMTP", "ESMTPSA"} {
			field := func(client, program, id string) string {
				return "Received: from pc (" + client + "[192.0.2.1])\n\tby " + c.main.value("myhostname") + program + " with " + protocol + " id " + id +
					"\n\tfor <ann@far.example>; Mon, 5 Jan 2026 12:00:00 +0000"
			}
			if h.matchesField(field(client.inPostfix, " ("+name+")", "4F2A19C0E3")) != h.matchesField(field(client.here, "", "01jgx5k2m8qw7r3t9v4z")) {
				return true
			}
		}
	}
	return false
}

// hidesClients reports whether a header check replaces or removes the Received header of a listener's mail, but may
// miss the one of a node. submission.hide_client then makes sure that the client stays hidden.
func (c *conversion) hidesClients(listener *parameters) bool {
	return slices.ContainsFunc(append(c.loadHeaderChecks(c.cleanupParameters(listener), "header_checks"), c.loadHeaderChecks(c.main, "smtp_header_checks")...),
		func(row headerCheck) bool {
			return row.editsHeader() && row.action != "PREPEND" && strings.HasPrefix(row.header, "received") && c.expectsPostfixHeader(row)
		})
}
