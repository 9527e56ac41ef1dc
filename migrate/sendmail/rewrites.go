package sendmail

import (
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

var (
	// genericsKey and genericsValue match the entries of the genericstable that are converted.
	genericsKey   = lazyregexp.New(`^([\w.=-]+(@[\w.-]+)?|@[\w.-]+)$`)
	genericsValue = lazyregexp.New(`^([\w.+=-]+|%1)@[\w.-]+$`)
)

// convertRewrites converts the genericstable and masquerading to rewrites.
func (c *conversion) convertRewrites() {
	places := []string{"from", "sender", "reply_to", "errors_to", "disposition_notification_to"}
	if c.feature("allmasquerade", "recipient headers are rewritten like sender headers") {
		places = []string{"headers", "errors_to", "disposition_notification_to", "apparently_to"}
	}
	if c.feature("masquerade_envelope", "the envelope sender is rewritten like sender headers") {
		places = append(places, "envelope_from")
	}
	// Sendmail rewrites at delivery, so a bounce still goes to the original sender.
	transports := []string{"smtp"}
	exempt := c.feature("local_no_masquerade", "the rewrites apply only to the transport smtp")
	if mailer, _ := c.define("confLOCAL_MAILER"); !exempt && (mailer == "" || mailer == "local") {
		transports = append(transports, "accounts")
	}
	add := func(name string, cond, to migrate.Expression) {
		if cond = migrate.And(cond, migrate.Not(migrate.IsBounceAuthor())); !cond.IsNever() {
			c.result.Rewrites = append(c.result.Rewrites, migrate.Mapping{}.With("name", name).Condition(cond).With("to", to.Text).With("in", places).With("stop", true).With("transports", transports))
		}
	}
	local := migrate.Member("address.local")
	generic := c.class("GENERICS_DOMAIN", "generics")
	matches := c.contains
	if c.feature("generics_entire_domain", "the genericstable also applies to subdomains") {
		matches = c.covers
	}
	if t := c.openTable("genericstable", "genericstable", migrate.Rerouted, "rewrites"); t.path != "" && !generic.isEmpty() {
		c.checkEntries(t.entries, genericsKey, genericsValue, migrate.Rerouted)
		found := c.result.FileLookup(t.path, migrate.Key{Name: "find", Value: []string{"address", "plain", "@domain", "local"}}).Call("find", migrate.Member("address"))
		add("genericstable", migrate.And(matches(generic, "address.domain"), migrate.Relation(found, "!=", migrate.Text(""))), found.Call("replace", migrate.Text("%1"), local))
	}
	masqueraded, exceptions, exposed := c.class("MASQUERADE_DOMAIN", "masqueraded"), c.class("MASQUERADE_EXCEPTION", "unmasqueraded"), c.class("EXPOSED_USER", "exposed")
	entire, limited := c.feature("masquerade_entire_domain", "masquerading also applies to subdomains"), c.feature("limited_masquerade", "local domains are not masqueraded")
	as, call := c.define("MASQUERADE_NAME")
	if as = c.expandHost(as); !hostName.MatchString(as) {
		if as != "" {
			c.note(call, migrate.Rerouted, "addresses are not masqueraded, because "+as+" is not a domain")
		}
		return
	}
	c.result.SendBouncesFrom(strings.ToLower(as))
	if matches = c.contains; entire {
		matches = c.covers
	}
	cond := matches(masqueraded, "address.domain")
	if !limited {
		cond = migrate.Or(c.contains(c.local, "address.domain"), cond)
	}
	cond = migrate.And(cond, migrate.Not(migrate.Or(c.covers(exceptions, "address.domain"), c.contains(exposed, "address.local"))))
	add("masquerade", cond, migrate.Concat(local, migrate.Text("@"+strings.ToLower(as))))
	c.note(call, migrate.Converted, "rewrites")
}
