package postfix

import (
	"regexp"
	"slices"
	"strings"

	"quorumta/migrate"
)

// rewriteTargets maps the values of parameters such as canonical_classes to those of rewrites[].in.
var rewriteTargets = map[string][]string{
	"envelope_sender":    {"envelope_from"},
	"envelope_recipient": {"envelope_to"},
	"header_sender":      append([]string{"from", "sender", "reply_to"}, rareSenderHeaders...),
	"header_recipient":   {"to", "cc", "bcc", "apparently_to"},
}

// rareSenderHeaders lists the other headers that Postfix rewrites like From.
var rareSenderHeaders = []string{"errors_to", "disposition_notification_to", "return_receipt_to", "mail_followup_to", "return_path"}

// addRewrite adds the rules that rewrite the addresses in the classes of a parameter such as canonical_classes.
// Envelopes are rewritten for all clients, but headers only for some.
func (c *conversion) addRewrite(name string, cond migrate.Expression, classes string, settings migrate.Mapping) {
	var envelope, headers []string
	for _, class := range splitList(c.main.value(classes)) {
		if strings.HasPrefix(class, "header_") {
			headers = append(headers, rewriteTargets[class]...)
		} else {
			envelope = append(envelope, rewriteTargets[class]...)
		}
	}
	c.rewritesRecipients = c.rewritesRecipients || slices.Contains(envelope, "envelope_to")
	add := func(name string, cond migrate.Expression, in []string) {
		if len(in) > 0 {
			c.result.Rewrites = append(c.result.Rewrites, append(migrate.Mapping{}.With("name", name).WithCondition(cond), settings...).With("in", in))
		}
	}
	if len(headers) == 0 {
		add(name, cond, envelope)
		return
	}
	if len(c.result.Filters) > 0 {
		c.result.AddEntry(migrate.ReportEntry{
			File: c.Main, Option: "header rewriting with milters", Outcome: migrate.Changed, Reason: "addresses in headers are rewritten" + afterMilters,
		})
	}
	if clients := c.rewritesHeaders(); clients.IsAlways() {
		add(name, cond, append(envelope, headers...))
	} else {
		add(name, cond, envelope)
		add(name+" headers", migrate.And(cond, clients), headers)
	}
}

// afterMilters ends the explanation for a change to headers that Postfix makes before it calls milters.
const afterMilters = " after the milters have run, which invalidates the signature of a DKIM milter; sign with the dkim section instead"

// mayMatch reports whether one of the tables in value has a pattern, or a constant result, that applies to key. It
// assumes that a pattern which it cannot parse does.
func (c *sourceReader) mayMatch(value, key string) bool {
	for _, spec := range splitList(value) {
		kind, path, _ := strings.Cut(strings.TrimPrefix(spec, "proxy:"), ":")
		if kind == "static" {
			return true
		}
		if kind != "regexp" && kind != "pcre" {
			continue
		}
		for _, l := range c.patternLines(path, 0) {
			if p, err := parsePattern(kind, l.text); l.text != "endif" && !strings.HasPrefix(l.text, "if ") &&
				(err != nil || regexp.MustCompile(p.expr).MatchString(key) != p.negated) {
				return true
			}
		}
	}
	return false
}

// convertRewrites converts canonical maps, masquerading and smtp_generic_maps to rewrites.
func (c *conversion) convertRewrites() {
	m := c.main
	c.result.SendBouncesFrom(m.value("myorigin"))
	// Each pair is a tables parameter and the parameter that selects the addresses to which it applies.
	for _, pair := range [][2]string{
		{"sender_canonical_maps", "sender_canonical_classes"},
		{"recipient_canonical_maps", "recipient_canonical_classes"},
		{"canonical_maps", "canonical_classes"},
	} {
		if m.value(pair[1]) == "" {
			c.reportConverted(pair[0], migrate.NotNeededPrefix+pair[1]+" is empty")
		} else if to := c.rewriteExpression(pair[0]); to != "" {
			c.addRewrite(strings.TrimSuffix(pair[0], "_maps"), migrate.Always(), pair[1], migrate.Mapping{}.With("to", to).With("repeat", true))
			c.reportConverted(pair[1], "rewrites[].in")
			if strings.Contains(m.value(pair[1]), "envelope_sender") && (c.mayMatch(m.value(pair[0]), "") || c.mayMatch(m.value(pair[0]), `""`)) {
				c.report(m, pair[0], migrate.Changed, "converted to rewrites, which never change the null sender")
			}
		}
	}
	c.convertMasquerade()
	if to := c.rewriteExpression("smtp_generic_maps"); to != "" {
		row := migrate.Mapping{}.With("name", "generic").With("to", to).With("in",
			append([]string{"headers", "envelope_from", "envelope_to", "apparently_to"}, rareSenderHeaders...))
		c.result.Rewrites = append(c.result.Rewrites, row.With("transports", c.transportsSharing("smtp_generic_maps")))
	}
}

// transportsSharing returns the SMTP transports in which a parameter has the same value as in main.cf. It reports the
// services whose own value has no effect or is empty.
func (c *conversion) transportsSharing(name string) []string {
	transports := []string{"smtp"}
	for _, s := range c.services {
		if custom := s.text == "smtp" && builtInTransports[s.name] == "" && c.mayUseTransport(s.name); custom && s.options.value(name) == c.main.value(name) {
			transports = append(transports, s.name)
		} else if custom && s.options.value(name) == "" {
			c.report(s.options, name, migrate.Converted, "the table in main.cf does not apply to the transport "+s.name)
		} else if _, own := s.options.settings[name]; own && builtInTransports[s.name] == "smtp" && s.options.value(name) != c.main.value(name) {
			c.report(s.options, name, migrate.Changed, "the service "+s.name+" shares the transport smtp, to which the value in main.cf applies")
		}
	}
	return transports
}

// rewriteExpression returns the source text of an expression that maps an address through the named
// parameter's tables, or "" if they are unset or cannot be converted.
func (c *conversion) rewriteExpression(name string) string {
	value := c.main.value(name)
	if value == "" {
		return ""
	}
	t, err := c.convertTables(value)
	if err != nil {
		c.report(c.main, name, migrate.Rerouted, err.Error()+"; addresses are not rewritten")
		return ""
	}
	c.reportConverted(name, "rewrites")
	to := t(c.addressKey("address"), emptyString())
	if name != "smtp_generic_maps" {
		to = c.propagateExtension(name, "canonical", "address", to)
	}
	return c.qualifyResult(name, to).Text
}

// qualifyResult returns to, a result of the named parameter's tables, with $myorigin appended to a bare name.
func (c *sourceReader) qualifyResult(name string, to migrate.Expression) migrate.Expression {
	if !slices.ContainsFunc(splitList(c.main.value(name)), func(spec string) bool {
		texts := append(c.tableResults(spec), to.PossibleLiterals()...)
		return len(texts) == 0 || slices.ContainsFunc(texts, func(text string) bool { return text != "" && !strings.Contains(text, "@") })
	}) {
		return to
	}
	return to.Call("replaceMatches", migrate.Text("^[^@]+$"), migrate.Text("$0@"+c.main.value("myorigin")))
}

// convertMasquerade adds rewrites that strip subdomains from addresses, according to masquerade_domains.
func (c *conversion) convertMasquerade() {
	m := c.main
	except := migrate.Never()
	if names := splitList(m.value("masquerade_exceptions")); len(names) > 0 {
		except = migrate.Relation(migrate.Member("address.local"), "in", c.result.AddList("masquerade_exceptions", names))
		c.reportConverted("masquerade_exceptions", "rewrites")
		if strings.ContainsAny(m.value("masquerade_exceptions"), ":/!") {
			c.report(m, "masquerade_exceptions", migrate.Rerouted, "only plain user names are converted; other exceptions are masqueraded")
		}
	}
	below := func(domain string) migrate.Expression {
		return migrate.Member("address.domain").Call("endsWith", migrate.Text("."+strings.ToLower(domain)))
	}
	names := migrate.NameAllocator{}
	domains := splitList(m.value("masquerade_domains"))
	for i, domain := range domains {
		if excluded, ok := strings.CutPrefix(domain, "!"); ok {
			except = migrate.Or(except, migrate.Or(below(excluded), migrate.Relation(migrate.Member("address.domain"), "==", migrate.Text(excluded))))
			continue
		}
		cond := migrate.And(below(domain), migrate.Not(except))
		if i+1 < len(domains) { // the first matching domain ends the search
			except = migrate.Or(except, migrate.Relation(migrate.Member("address.domain"), "==", migrate.Text(domain)))
		}
		to := migrate.Concat(migrate.Member("address.local"), migrate.Text("@"+domain))
		c.addRewrite(names.Reserve("masquerade"), cond, "masquerade_classes", migrate.Mapping{}.With("to", to.Text))
	}
	c.reportConverted("masquerade_domains", "rewrites")
	c.reportConverted("masquerade_classes", "rewrites[].in")
}
