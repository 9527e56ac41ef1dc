package postfix

import (
	"slices"
	"strings"

	"quorumta/internal/config/migrate"
)

// key is what a table is asked for.
type key struct {
	// whole is the value with what it stands for, as rcpt; text is its text.
	whole, text migrate.Expression
	// exact asks for the key alone.
	exact bool
	// forms are what the key stands for in a table with keys, as lookups[].find has them.
	forms []string
	// domain is that of an address for which a name alone may stand, if it is our own.
	domain string
	// partial: the forms are parts of the key alone.
	partial bool
}

// rounds are the key's forms in the order in which several tables are asked for them: the address,
// its parts, and "*".
func (k key) rounds() []key {
	if !slices.Contains(k.forms, "address") {
		return []key{k}
	}
	var all []key
	for i, form := range k.forms {
		if i == 0 || form == "*" || form != "plain" && len(all) == 1 {
			next := k
			next.forms, next.partial = nil, i > 0
			all = append(all, next)
		}
		last := &all[len(all)-1]
		last.forms = append(last.forms, form)
	}
	return all
}

// exactly asks for a fact itself.
func exactly(fact string) key {
	return key{whole: migrate.Member(fact), text: migrate.Member(fact), exact: true}
}

// detailed adds addresses without +detail, where Postfix knows of it.
func (c *conversion) detailed(forms ...string) []string {
	if strings.Contains(c.main.value("recipient_delimiter"), "+") {
		return slices.Insert(forms, 1, "plain")
	}
	return forms
}

// above is how a table has domains stand for those below them.
func (c *conversion) above(user string) string {
	if slices.Contains(words(c.main.value("parent_domain_matches_subdomains")), user) {
		return "parents"
	}
	return ".parents"
}

// address is one as canonical(5), virtual(5) and most other tables are asked for it.
func (c *conversion) address(fact string) key {
	return key{
		whole: migrate.Member(fact), text: migrate.Member(fact + ".address"),
		forms: c.detailed("address", "@domain"), domain: fact + ".domain",
	}
}

// checked is a fact as access(5) is asked for it.
func (c *conversion) checked(fact string) key {
	k := key{whole: migrate.Member(fact), text: migrate.Member(fact), forms: c.detailed("address", "domain", c.above("smtpd_access_maps"), "local@")}
	switch fact {
	case "sender", "rcpt":
		k.text = migrate.Member(fact + ".address")
	case "client.ip":
		k.text = migrate.Function("string", migrate.Member("client.ip"))
	case "[client.name, client.ip]":
		k.text = migrate.Member("client.name")
	}
	return k
}

// routed is a recipient as transport(5) is asked for it.
func (c *conversion) routed() key {
	return key{whole: migrate.Member("rcpt"), text: migrate.Member("rcpt.address"), forms: c.detailed("address", "domain", c.above("transport_maps"), "*")}
}

// isLocal holds for domains of this machine: names without a domain stand for addresses there.
func (c *conversion) isLocal(domain string) migrate.Expression {
	origin := migrate.Relation(migrate.Member(domain), "==", migrate.Text(c.main.value("myorigin")))
	all, err := c.readLists(c.main.value("mydestination"))
	if err != nil || len(all) == 0 {
		return origin
	}
	l := all[0]
	switch {
	case len(all) > 1 || l.not || len(l.files)+len(l.asked) > 0:
		return migrate.Or(origin, c.domain(c.main, "mydestination", domain))
	case !slices.ContainsFunc(l.texts, func(text string) bool { return strings.EqualFold(text, c.main.value("myorigin")) }):
		l.texts = append(l.texts, c.main.value("myorigin"))
	}
	return migrate.Relation(migrate.Member(domain), "in", c.result.List("mydestination", l.texts))
}
