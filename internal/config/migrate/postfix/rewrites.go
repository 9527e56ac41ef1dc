package postfix

import (
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/config/migrate"
)

// rewriteTargets maps the values of parameters such as canonical_classes to those of rewrites[].in.
var rewriteTargets = map[string][]string{
	"envelope_sender":    {"envelope_from"},
	"envelope_recipient": {"envelope_to"},
	"header_sender":      {"from", "sender", "reply_to"},
	"header_recipient":   {"to", "cc", "bcc"},
}

// targetsForClasses converts a Postfix class list to a value for rewrites[].in. It returns nil if the list
// covers every target.
func targetsForClasses(classes string) []string {
	var list []string
	for _, class := range words(classes) {
		list = append(list, rewriteTargets[class]...)
	}
	if len(list) == 8 {
		return nil
	}
	return list
}

// patternTable matches a table whose entries can match any key.
var patternTable = regexp.MustCompile(`\b(static|regexp|pcre):`)

// convertRewrites converts canonical maps, masquerading and smtp_generic_maps to rewrites.
func (c *conversion) convertRewrites() {
	m := c.main
	for _, r := range [][2]string{
		{"sender_canonical_maps", "sender_canonical_classes"},
		{"recipient_canonical_maps", "recipient_canonical_classes"},
		{"canonical_maps", "canonical_classes"},
	} {
		if m.value(r[1]) == "" {
			c.noteConverted(r[0], migrate.NotNeeded+r[1]+" is empty")
		} else if to := c.rewriteExpression(r[0]); to != "" {
			c.result.Rewrites = append(c.result.Rewrites, migrate.Mapping{}.With("name", strings.TrimSuffix(r[0], "_maps")).With("to", to).With("in", targetsForClasses(m.value(r[1]))).With("repeat", true))
			c.noteConverted(r[1], "rewrites[].in")
			if strings.Contains(m.value(r[1]), "envelope_sender") && patternTable.MatchString(m.value(r[0])) {
				c.note(m, r[0], migrate.Partial, "converted to rewrites, which never change the null sender")
			}
		}
	}
	c.convertMasquerade()
	if to := c.rewriteExpression("smtp_generic_maps"); to != "" {
		transports := []string{"smtp"}
		for _, s := range c.services {
			if s.text == "smtp" && builtIn[s.name] == "" && c.usesTransport(s.name) && s.options.value("smtp_generic_maps") == m.value("smtp_generic_maps") {
				transports = append(transports, s.name)
			}
		}
		c.note(m, "smtp_generic_maps", migrate.Partial, "the rewrite \"generic\" changes the envelope sender and the headers of outbound mail, but not the envelope recipient")
		c.result.Rewrites = append(c.result.Rewrites, migrate.Mapping{}.With("name", "generic").With("to", to).With("transports", transports))
	}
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
		c.note(c.main, name, migrate.Rerouted, err.Error()+"; addresses are not rewritten")
		return ""
	}
	c.noteConverted(name, "rewrites")
	to := t(c.addressKey("address"), emptyString())
	if name != "smtp_generic_maps" {
		to = c.propagateExtension(name, "canonical", "address", to)
	}
	return c.qualifyResult(name, to).Text
}

// qualifyResult returns to, a result of the named parameter's tables, with $myorigin appended to a bare name.
func (c *conversion) qualifyResult(name string, to migrate.Expression) migrate.Expression {
	if !slices.ContainsFunc(words(c.main.value(name)), func(spec string) bool {
		texts := append(c.tableResults(spec), to.Texts()...)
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
	if names := words(m.value("masquerade_exceptions")); len(names) > 0 {
		except = migrate.Relation(migrate.Member("address.local"), "in", c.result.List("masquerade_exceptions", names))
		c.noteConverted("masquerade_exceptions", "rewrites")
		if strings.ContainsAny(m.value("masquerade_exceptions"), ":/!") {
			c.note(m, "masquerade_exceptions", migrate.Rerouted, "only plain user names are converted; other exceptions are masqueraded")
		}
	}
	below := func(domain string) migrate.Expression {
		return migrate.Member("address.domain").Call("endsWith", migrate.Text("."+strings.ToLower(domain)))
	}
	names := migrate.Names{}
	domains := words(m.value("masquerade_domains"))
	for i, domain := range domains {
		if excluded, ok := strings.CutPrefix(domain, "!"); ok {
			except = migrate.Or(except, migrate.Or(below(excluded), migrate.Relation(migrate.Member("address.domain"), "==", migrate.Text(excluded))))
			continue
		}
		cond := migrate.And(below(domain), migrate.Not(except))
		if i+1 < len(domains) { // the first matching domain ends the search
			except = migrate.Or(except, migrate.Relation(migrate.Member("address.domain"), "==", migrate.Text(domain)))
		}
		to := migrate.Join(migrate.Member("address.local"), migrate.Text("@"+domain))
		c.result.Rewrites = append(c.result.Rewrites,
			migrate.Mapping{}.With("name", names.New("masquerade")).Condition(cond).With("to", to.Text).With("in", targetsForClasses(m.value("masquerade_classes"))))
	}
	c.noteConverted("masquerade_domains", "rewrites")
	c.noteConverted("masquerade_classes", "rewrites[].in")
}
