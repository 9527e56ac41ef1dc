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
	if c.claimFeature("allmasquerade", "recipient headers are rewritten like sender headers") {
		places = []string{"headers", "errors_to", "disposition_notification_to", "apparently_to"}
	}
	if c.claimFeature("masquerade_envelope", "the envelope sender is rewritten like sender headers") {
		places = append(places, "envelope_from")
	}
	// Sendmail rewrites at delivery, so a bounce still goes to the original sender.
	transports := []string{"smtp"}
	localExempt := c.claimFeature("local_no_masquerade", "the rewrites apply only to the transport smtp")
	if mailer, _ := c.definition("confLOCAL_MAILER"); !localExempt && (mailer == "" || mailer == "local") {
		transports = append(transports, "accounts")
	}
	add := func(name string, cond, to migrate.Expression) {
		cond = migrate.And(cond, migrate.Not(migrate.IsBounceAuthor()))
		if !cond.IsNever() {
			c.result.Rewrites = append(c.result.Rewrites,
				migrate.Mapping{}.With("name", name).WithCondition(cond).With("to", to.Text).With("in", places).With("stop", true).
					With("transports", transports))
		}
	}
	local := migrate.Member("address.local")
	generic := c.readClass("GENERICS_DOMAIN", "generics")
	matches := c.inClass
	if c.claimFeature("generics_entire_domain", "the genericstable also applies to subdomains") {
		matches = c.inClassOrBelow
	}
	if t := c.openTable("genericstable", "genericstable", migrate.Rerouted, "rewrites"); t.path != "" && !generic.isEmpty() {
		c.checkEntries(t.entries, genericsKey, genericsValue, migrate.Rerouted)
		found := c.result.AddFileLookup(t.path, migrate.Key{Name: "find", Value: []string{"address", "plain", "@domain", "local"}}).
			Call("find", migrate.Member("address"))
		add("genericstable", migrate.And(matches(generic, "address.domain"), migrate.Relation(found, "!=", migrate.Text(""))),
			found.Call("replace", migrate.Text("%1"), local))
	}
	masqueraded := c.readClass("MASQUERADE_DOMAIN", "masqueraded")
	exceptions := c.readClass("MASQUERADE_EXCEPTION", "unmasqueraded")
	exposed := c.readClass("EXPOSED_USER", "exposed")
	includesSubdomains := c.claimFeature("masquerade_entire_domain", "masquerading also applies to subdomains")
	limited := c.claimFeature("limited_masquerade", "local domains are not masqueraded")
	masqueradeDomain, call := c.definition("MASQUERADE_NAME")
	masqueradeDomain = c.expandHost(masqueradeDomain)
	if !hostName.MatchString(masqueradeDomain) {
		if masqueradeDomain != "" {
			c.report(call, migrate.Rerouted, "addresses are not masqueraded, because "+masqueradeDomain+" is not a domain")
		}
		return
	}
	c.result.SendBouncesFrom(strings.ToLower(masqueradeDomain))
	matches = c.inClass
	if includesSubdomains {
		matches = c.inClassOrBelow
	}
	cond := matches(masqueraded, "address.domain")
	if !limited {
		cond = migrate.Or(c.inClass(c.local, "address.domain"), cond)
	}
	cond = migrate.And(cond, migrate.Not(migrate.Or(c.inClassOrBelow(exceptions, "address.domain"), c.inClass(exposed, "address.local"))))
	add("masquerade", cond, migrate.Concat(local, migrate.Text("@"+strings.ToLower(masqueradeDomain))))
	c.report(call, migrate.Converted, "rewrites")
}
