package exim

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// rewriteFlags maps the flags of rewrite rules to values of rewrites[].in.
var rewriteFlags = []struct{ flags, in string }{
	{"E", "envelope"}, {"F", "envelope_from"}, {"T", "envelope_to"}, {"h", "headers"},
	{"f", "from"}, {"s", "sender"}, {"r", "reply_to"}, {"t", "to"}, {"c", "cc"}, {"b", "bcc"}, {"S", "smtp"},
}

// rewriteRule matches a rewrite rule: pattern, replacement and optional flags.
var rewriteRule = lazyregexp.New(`^("(?:[^"\\]|\\.)*"|\S+)\s+("(?:[^"\\]|\\.)*"|\S+)(?:\s+([EFThfsrtcbSwqR\s]+))?$`)

// convertRewrites converts the rewrite section.
func (c *conversion) convertRewrites() {
	for _, l := range c.file.Rows["rewrite"] {
		row, err := c.convertRewrite(l)
		if err != nil {
			c.report(configOption{configLine: l}, migrate.Rerouted, err.Error()+"; addresses are not rewritten")
			continue
		}
		c.reportConverted(configOption{configLine: l}, "the rewrite "+fmt.Sprintf("%q replaces the address with %v", row.Get("name"), row.Get("to")))
		c.result.Rewrites = append(c.result.Rewrites, row)
	}
}

// convertRewrite converts one rewrite rule.
func (c *conversion) convertRewrite(l configLine) (migrate.Mapping, error) {
	// The groups are the pattern, the replacement and the flags.
	m := rewriteRule.FindStringSubmatch(l.Text)
	if m == nil {
		return nil, fmt.Errorf("a rewrite rule can be converted only if it has a pattern and a replacement, and does not use the Q flag")
	}
	s := scope{conversion: c, names: map[string]migrate.Expression{"local_part": migrate.Member("address.local"), "domain": migrate.Member("address.domain")}}
	pattern, err := c.defaultScope().compileString(unquoteValue(m[1]))
	if err != nil {
		return nil, err
	}
	cond, err := s.compileRewritePattern(pattern)
	if err != nil {
		return nil, err
	}
	to, err := s.compileString(unquoteValue(m[2]))
	if err != nil {
		return nil, err
	}
	row := migrate.Mapping{}.With("name", fmt.Sprintf("rewrite %d", l.Number)).WithCondition(cond)
	if m[2] != "*" { // {fail} in braces is a plain string, but was surely meant as a forced failure
		row = row.With("to", strings.ReplaceAll(to.Text, `"fail"`, `""`))
	}
	var places []string
	for _, p := range rewriteFlags {
		if strings.Contains(m[3], p.flags) {
			places = append(places, p.in)
		}
	}
	return row.With("in", places).With("whole", strings.Contains(m[3], "w")).With("stop", strings.Contains(m[3], "q")).
		With("repeat", strings.Contains(m[3], "R")), nil
}

// compileRewritePattern converts the pattern of a rewrite rule to a condition, and binds $1, $2 and so on in s
// to its wildcards or captures.
func (s *scope) compileRewritePattern(pattern migrate.Expression) (migrate.Expression, error) {
	text, ok := pattern.Constant()
	if !ok {
		// The only supported form is *@ followed by an expression for the domain.
		name, domain, joined := strings.Cut(pattern.Text, ` + `)
		if joined && name == `"*@"` {
			return migrate.Relation(migrate.Member("address.domain"), "==", migrate.Member(domain)), nil
		}
		return pattern, fmt.Errorf("the rewrite rule cannot be converted because its pattern is not constant")
	}
	if strings.HasPrefix(text, "^") {
		e, err := goPattern("(?i)" + text)
		s.groups = func(n int) migrate.Expression {
			return migrate.Member("address.address").Call("replaceMatches", migrate.Text("(?:"+e+").*"), migrate.Text(fmt.Sprintf("$%d", n)))
		}
		return migrate.Member("address.address").Call("matches", migrate.Text(e)), err
	}
	local, domain, hasAt := strings.Cut(text, "@")
	if !hasAt {
		local = "*"
		domain = text
	}
	if strings.HasPrefix(text, "+") || strings.HasPrefix(text, "!") || strings.ContainsAny(text, ";^") {
		return pattern, fmt.Errorf("the pattern %s cannot be converted", text)
	}
	var wildcardValues []migrate.Expression
	for _, part := range [][2]string{{local, "address.local"}, {domain, "address.domain"}} {
		if suffix, wildcard := strings.CutPrefix(part[0], "*"); wildcard && suffix != "" {
			wildcardValues = append(wildcardValues,
				migrate.Member(part[1]).Call("replaceMatches", migrate.Text("(?i)"+regexp.QuoteMeta(suffix)+"$"), migrate.Text("")))
		} else if wildcard {
			wildcardValues = append(wildcardValues, migrate.Member(part[1]))
		}
	}
	cond, err := s.matchAddress("address", local+"@"+domain)
	s.groups = func(n int) migrate.Expression {
		if n >= 1 && n <= len(wildcardValues) {
			return wildcardValues[n-1]
		}
		if n > 0 {
			return migrate.Text("")
		}
		return migrate.Member("address.address")
	}
	return cond, err
}

// retryRule matches a retry rule: pattern, error and schedule. It accepts the error names that both programs have.
var retryRule = lazyregexp.New(`^(\S+)\s+(\*|(?:mail|rcpt|data)_4[\dx]{2}|lost_connection|refused|timeout(?:_connect)?|lookup|auth_failed|tls_required|quota)\s+([FGH].*)$`)

// retryStep matches a step of a schedule, without its commas. A factor must be at least 1, and below 100.
var retryStep = lazyregexp.New(`^(F( (\d+[smhdw])+){2}|[GH]( (\d+[smhdw])+){2} [1-9]\d?(\.\d*)?)$`)

// convertRetries converts the retry section, whose schedules need only a change of punctuation.
func (c *conversion) convertRetries() {
	var rows []migrate.Mapping
	for _, l := range c.file.Rows["retry"] {
		// The groups are the pattern, the error name and the schedule.
		m := retryRule.FindStringSubmatch(l.Text)
		if m == nil {
			c.report(configOption{configLine: l}, migrate.Omitted, "this retry rule cannot be converted; the remaining retry rules apply")
			continue
		}
		row := migrate.Mapping{}.With("name", fmt.Sprintf("retry %d", l.Number))
		t, err := parseExpansion(strings.TrimPrefix(m[1], "*@"))
		if err == nil && strings.Contains(strings.TrimPrefix(m[1], "*@"), "@") {
			err = errors.New("a retry rule for a specific address cannot be converted; the remaining retry rules apply")
		}
		if err == nil {
			var condition migrate.Expression
			condition, err = c.defaultScope().matchList(domainList, migrate.Member("rcpt.domain"), t)
			if err == nil {
				row = row.WithCondition(condition)
			}
		}
		if err != nil {
			c.report(configOption{configLine: l}, migrate.Omitted, err.Error())
			continue
		}
		if m[2] != "*" {
			row = row.With("errors", []string{m[2]})
		}
		var steps []string
		for _, step := range splitList(m[3], ';') {
			steps = append(steps, strings.Join(strings.Fields(strings.ReplaceAll(step, ",", " ")), " "))
		}
		if slices.ContainsFunc(steps, func(step string) bool { return !retryStep.MatchString(step) }) {
			c.report(configOption{configLine: l}, migrate.Omitted, "this retry schedule cannot be converted; the remaining retry rules apply")
			continue
		}
		rows = append(rows, row.WithRetrySteps(steps...))
		c.reportConverted(configOption{configLine: l}, "retry")
	}
	c.result.Sections = c.result.Sections.With("retry", rows)
}

// selectsNullSender reports whether a value of return_path can be the null sender, which no rewrite produces.
func selectsNullSender(value string) bool { return value == "" || strings.Contains(value, "<>") }

// hasErrorsTo reports whether any router has the option errors_to.
func (c *conversion) hasErrorsTo() bool {
	return slices.ContainsFunc(c.file.Drivers["routers"], func(d driverConfig) bool {
		_, set := findOption(d.Options, "errors_to")
		return set
	})
}

// convertTransportRewrites converts a transport's headers_rewrite and return_path options to rewrites.
func (c *conversion) convertTransportRewrites(d driverConfig) {
	if o, ok := findOption(d.Options, "headers_rewrite"); ok {
		for i, rule := range splitList(o.Value, ':') {
			row, err := c.convertRewrite(configLine{Text: rule, Number: o.Number})
			if err != nil {
				c.report(o, migrate.Changed, err.Error()+"; these addresses are not rewritten")
				continue
			}
			row[0].Value = fmt.Sprintf("%s header %d", d.Name, i+1)
			if row.Get("in") == nil {
				row = row.With("in", []string{"headers"})
			}
			c.result.Rewrites = append(c.result.Rewrites, row.With("transports", []string{d.Name}))
		}
		c.reportConverted(o, "converted to header rewrites for mail sent through the transport "+d.Name)
	}
	o, ok := findOption(d.Options, "return_path")
	s := scope{conversion: c, names: map[string]migrate.Expression{
		"sender_address": migrate.Member("address.address"), "return_path": migrate.Member("address.address"),
		"sender_address_local_part": migrate.Member("address.local"), "sender_address_domain": migrate.Member("address.domain"),
	}}
	if c.hasErrorsTo() { // it changes $return_path, but not $sender_address
		s.names = map[string]migrate.Expression{"return_path": migrate.Member("address.address")}
	}
	if to, err := s.compileString(o.Value); ok && err == nil && !strings.Contains(to.Text, "rcpt.") && !selectsNullSender(o.Value) {
		row := migrate.Mapping{}.With("name", d.Name+" sender").With("to", to.Text).With("in", []string{"envelope_from"})
		c.result.Rewrites = append(c.result.Rewrites, row.With("transports", []string{d.Name}))
		c.reportConverted(o, "converted to a sender rewrite for mail sent through the transport "+d.Name)
	}
}
