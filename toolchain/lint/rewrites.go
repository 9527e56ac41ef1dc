package lint

import (
	"errors"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/rewrite"
)

// checkRewrites checks the address rewriting rules.
func (c *settingChecker) checkRewrites() {
	var listedTransports []string
	for _, r := range c.Rewrites {
		listedTransports = append(listedTransports, r.Transports...)
	}
	selectsAddresses := false // an earlier rule with "stop" can act as the condition of later ones
	for i := range c.Rewrites {
		r := &c.Rewrites[i]
		path := entryPath("rewrites", i)
		if c.analyze(r.If).IsFalse() {
			continue
		}
		readsAddress := c.analyze(r.If).Uses("address")
		takesAll := !readsAddress || c.sparesOnlySingleAddresses(r.If)
		if r.To != "" && len(r.In) == 0 && takesAll && !selectsAddresses && !c.analyze(r.To).Uses("address") {
			c.reportReplacedRecipients(path, r)
		}
		selectsAddresses = selectsAddresses || (r.Stop && readsAddress)
		c.checkConstantResult(path, r)
		c.checkTransportList(path, "rewrite rule "+r.Name, r.Transports, listedTransports)
	}
}

// sparesOnlySingleAddresses reports whether a condition holds for every address except some that it spells out.
func (c *settingChecker) sparesOnlySingleAddresses(source string) bool {
	condition := c.analyze(source)
	isException := func(x policy.Comparison) bool {
		return x.Negated && x.Function == policy.Equals && (x.Operand.Name == "address" || x.Operand.Name == "address.address")
	}
	return !condition.Uses("lists") && allSatisfy(condition.Comparisons, isException) && c.analyze(`address == "user@`+otherDomain+`"`).Implies(condition)
}

// reportReplacedRecipients adds the finding that a rule treats recipients like senders, because it has no "in".
func (c *settingChecker) reportReplacedRecipients(path string, r *value.Rewrite) {
	text, isConstant := c.constantValue(r.To)
	switch {
	case isConstant && strings.TrimSpace(text) == "": // it changes nothing
	case len(r.Transports) > 0:
		c.addDefect(path, `rewrite rule %s also replaces every address in the To and Cc headers, because it has no "in" and ignores the old address; `+
			`to change only the sender, add "in: [envelope_from, from]"`, r.Name)
	default:
		c.addDefect(path, `rewrite rule %s also replaces every recipient, so the mail does not reach them, because it has no "in" and ignores the old address; `+
			`to change only the sender, add "in: [envelope_from, from]", or name envelope_to there if you mean to redirect the mail`, r.Name)
	}
}

// checkConstantResult warns if the result of a rule is a constant that the rule cannot use.
func (c *settingChecker) checkConstantResult(path string, r *value.Rewrite) {
	text, isConstant := c.constantValue(r.To)
	if !isConstant {
		return
	}
	to, err := c.Env().AddressText(r.To)
	anyAddress, conditionErr := c.Env().AddressCondition("")
	if err != nil || conditionErr != nil {
		return // validation reports the error
	}
	rules := rewrite.Rules{{If: anyAddress, To: to, Places: rewrite.ParsePlaces(r.In), IncludesDisplayName: r.Whole}}
	for _, place := range rewrite.Places() {
		_, err := rules.Rewrite(&policy.Input{}, mail.Address{Local: "user", Domain: otherDomain}, place.Place, true)
		failure, ok := errors.AsType[*rewrite.Error](err)
		if !ok || (place.Place == rewrite.SMTP && strings.TrimSpace(text) == "<>") {
			continue
		}
		remedy := "write a whole address, or @DOMAIN to keep the local part"
		switch {
		case strings.TrimSpace(text) == "<>":
			remedy = `the null sender needs "in: [envelope_from]"`
		case !r.Whole && strings.Contains(text, "<"):
			remedy = `a display name needs "whole: true"`
		}
		c.addDefect(path+".to", "rewrite rule %s defers the mail that it matches: %v; %s", r.Name, failure.Err, remedy)
		return
	}
}

// checkTransportList checks the key "transports" of a rewrite rule or header edit. listedTransports holds the transports that any
// entry of the same section lists.
func (c *settingChecker) checkTransportList(path, subject string, transports, listedTransports []string) {
	if len(transports) == 0 {
		return
	}
	var skipped []string
	for _, h := range c.hops {
		if c.findSMTP(h.transport) != nil && !slices.Contains(listedTransports, h.transport) && !slices.Contains(skipped, h.transport) {
			skipped = append(skipped, h.transport)
		}
	}
	switch {
	case !slices.ContainsFunc(transports, c.mayDeliverWith):
		c.addWarning(path+".transports", "%s never applies, because no router uses its transports; list the transports that deliver this mail, such as %s",
			subject, c.firstTransport())
	case slices.Equal(transports, []string{"smtp"}) && len(skipped) > 0:
		c.addWarning(path+".transports", `%s skips the mail of transport %s, because "smtp" names only the default transport; `+
			`write "transports: [smtp, %[2]s]", or give the default transport another name if you mean only that one`, subject, strings.Join(skipped, ", "))
	}
}

// mayDeliverWith reports whether any mail can use the named transport.
func (c *settingChecker) mayDeliverWith(transport string) bool {
	return len(c.hopsOf(transport)) > 0 || c.tablesMaySelect(transport) || slices.ContainsFunc(c.Routers, func(r config.Router) bool {
		return r.Accept == transport || (r.Redirect != nil && (r.Redirect.PipeTransport == transport || r.Redirect.FileTransport == transport))
	})
}

// firstTransport returns the name of a transport that a router uses.
func (c *settingChecker) firstTransport() string {
	if len(c.hops) > 0 {
		return c.hops[0].transport
	}
	for _, r := range c.Routers {
		if r.Accept != "" {
			return r.Accept
		}
	}
	return "smtp"
}
