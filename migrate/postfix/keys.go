package postfix

import (
	"slices"
	"strings"

	"quorumta/migrate"
)

// lookupKey describes what to look up in a table, and which partial keys to try.
type lookupKey struct {
	// typedValue is the typed value, such as rcpt, from which a lookup derives partial keys. text is its string
	// form.
	typedValue, text migrate.Expression
	// exact disables partial keys.
	exact bool
	// forms lists the key forms to try in an indexed table, in the syntax of lookups[].find.
	forms []string
	// domain names the variable that holds the address's domain. If it is set and that domain is local, the
	// bare local part is tried too.
	domain string
	// partial is set if forms does not include the full key.
	partial bool
	// noCatchAll omits the form "@domain", but not the bare local part that precedes it.
	noCatchAll bool
}

// searchRounds splits the key's forms into the rounds in which Postfix searches a list of tables: the address,
// then its parts, then "*".
func (k lookupKey) searchRounds() []lookupKey {
	if !slices.Contains(k.forms, "address") {
		return []lookupKey{k}
	}
	var rounds []lookupKey
	for i, form := range k.forms {
		// "plain" is the address without its extension, so it stays in the first round.
		if i == 0 || form == "*" || (form != "plain" && len(rounds) == 1) {
			next := k
			next.forms = nil
			next.partial = i > 0
			rounds = append(rounds, next)
		}
		last := &rounds[len(rounds)-1]
		last.forms = append(last.forms, form)
	}
	return rounds
}

// exactKey returns a key that looks up the value of a policy variable, without partial keys.
func exactKey(variable string) lookupKey {
	return lookupKey{typedValue: migrate.Member(variable), text: migrate.Member(variable), exact: true}
}

// withExtensionForm adds the address without its +extension to forms, if recipient_delimiter includes "+".
func (c *sourceReader) withExtensionForm(forms ...string) []string {
	if strings.Contains(c.main.value("recipient_delimiter"), "+") {
		return slices.Insert(forms, 1, "plain")
	}
	return forms
}

// parentDomainForm returns the key form by which a Postfix feature matches subdomains, according to
// parent_domain_matches_subdomains.
func (c *sourceReader) parentDomainForm(feature string) string {
	if slices.Contains(splitList(c.main.value("parent_domain_matches_subdomains")), feature) {
		return "parents"
	}
	return ".parents"
}

// addressKey returns the key for an address in canonical(5), virtual(5) and most other tables.
func (c *sourceReader) addressKey(variable string) lookupKey {
	return lookupKey{
		typedValue: migrate.Member(variable), text: migrate.Member(variable + ".address"),
		forms: c.withExtensionForm("address", "@domain"), domain: variable + ".domain",
	}
}

// accessKey returns the key for a policy variable in an access(5) table.
func (c *sourceReader) accessKey(variable string) lookupKey {
	k := lookupKey{
		typedValue: migrate.Member(variable), text: migrate.Member(variable),
		forms: c.withExtensionForm("address", "domain", c.parentDomainForm("smtpd_access_maps"), "local@"),
	}
	switch variable {
	case "sender", "rcpt":
		k.text = migrate.Member(variable + ".address")
	case "client.ip":
		k.text = migrate.Function("string", migrate.Member("client.ip"))
	}
	return k
}

// transportKey returns the key for the recipient in a transport(5) table.
func (c *sourceReader) transportKey() lookupKey {
	return lookupKey{
		typedValue: migrate.Member("rcpt"), text: migrate.Member("rcpt.address"),
		forms: c.withExtensionForm("address", "domain", c.parentDomainForm("transport_maps"), "*"),
	}
}

// isLocal returns a condition that domain is $myorigin or is in $mydestination. Bare names in a table match
// addresses in those domains.
func (c *sourceReader) isLocal(domain string) migrate.Expression {
	origin := migrate.Relation(migrate.Member(domain), "==", migrate.Text(c.main.value("myorigin")))
	all, err := c.parseLists(c.main.value("mydestination"))
	if err != nil || len(all) == 0 {
		return origin
	}
	l := all[0]
	switch {
	case len(all) > 1 || l.negated || len(l.files)+len(l.tables) > 0:
		return migrate.Or(origin, c.domainInParameter(c.main, "mydestination", domain))
	case !slices.ContainsFunc(l.texts, func(text string) bool { return strings.EqualFold(text, c.main.value("myorigin")) }):
		l.texts = append(l.texts, c.main.value("myorigin"))
	}
	return migrate.Relation(migrate.Member(domain), "in", c.result.AddList("mydestination", l.texts))
}
