package exim

import (
	"slices"
	"strings"

	"quorumta/migrate"
)

// convertDKIM converts a transport's DKIM options, unless an earlier transport has already set the dkim
// section.
func (c *conversion) convertDKIM(d driverConfig) {
	key, ok := findOption(d.Options, "dkim_private_key")
	selector, _ := findOption(d.Options, "dkim_selector")
	domain, _ := findOption(d.Options, "dkim_domain")
	if !ok || selector.Value == "" || domain.Value == "" || c.result.Sections.Get("dkim") != nil {
		return
	}
	s := c.defaultScope()
	row := migrate.Mapping{}.With("name", "dkim")
	domainExpr, err := s.compileString(domain.Value)
	if err == nil {
		row = row.With("domain", domainExpr.Text)
		s.names = map[string]migrate.Expression{"dkim_domain": domainExpr}
		var selectorExpr migrate.Expression
		selectorExpr, err = s.compileString(selector.Value)
		if err == nil {
			row = row.With("selector", selectorExpr.Text)
			s.names["dkim_selector"] = selectorExpr
		}
	}
	if err != nil {
		c.report(key, migrate.Changed, err.Error()+"; mail is sent unsigned until you configure the dkim section")
		return
	}
	path, optional, err := s.compileKeyFile(key.Value)
	if err != nil {
		c.report(key, migrate.Changed, err.Error()+"; mail is sent unsigned until you configure the dkim section")
		return
	}
	// Exim signs for every client, which a rule does only if it tests the client.
	signCondition := migrate.Member("client.listener").Call("matches", migrate.Text(".*"))
	for _, e := range []migrate.Expression{domainExpr, s.names["dkim_selector"], path} { // Exim does not sign if one is empty
		if _, isConstant := e.Constant(); (!isConstant && !optional) || (e.Text == domainExpr.Text && !isConstant) {
			signCondition = migrate.And(signCondition, migrate.Relation(e, "!=", migrate.Text("")))
		}
	}
	strict, value := c.constantOption(d, "dkim_strict")
	if value != "" {
		optional = optional || (value != "1" && !strings.EqualFold(value, "true"))
		c.reportConverted(strict, "dkim[].optional")
	}
	// The condition goes directly after the name.
	row = append(append(row[:1:1].WithCondition(signCondition), row[1:]...).With("key", path.Text).With("optional", optional), c.signatureSettings(d)...)
	if slices.ContainsFunc(c.file.Drivers["transports"], func(other driverConfig) bool {
		kind, _ := findOption(other.Options, "driver")
		_, signed := findOption(other.Options, "dkim_domain")
		return kind.Value == "smtp" && !signed && !c.skippedTransports[other.Name]
	}) {
		c.addCaveat(migrate.Changed, "mail is also signed if it leaves through another transport, including mail from untrusted clients; limit dkim[].if to your own clients")
	}
	c.result.Sections = c.result.Sections.With("dkim", []migrate.Mapping{row})
	for _, o := range []configOption{key, selector, domain} {
		c.reportConverted(o, "dkim")
	}
}

// signatureSettings converts the options that select the canonicalization and the headers of a signature.
func (c *conversion) signatureSettings(d driverConfig) (row migrate.Mapping) {
	if o, value := c.constantOption(d, "dkim_canon"); value == "simple" || value == "relaxed" {
		row = row.With("canon", value+"/"+value)
		c.reportConverted(o, "dkim[].canon")
	}
	o, _ := findOption(d.Options, "dkim_sign_headers")
	t, err := parseExpansion(o.Value)
	if err != nil {
		return row
	}
	before := c.caveats
	value, _ := constantText(c.defaultScope().inlineEnvironment(t))
	if names := splitList(value, ':'); !strings.ContainsAny(value, "=+") &&
		slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, "from") }) {
		row = row.With("headers", names)
		c.reportConverted(o, "dkim[].headers")
	} else {
		c.caveats = before
	}
	return row
}

// compileKeyFile converts dkim_private_key to a path expression. optional is set if the value checks that the
// file exists, through dsearch or exists.
func (s scope) compileKeyFile(value string) (path migrate.Expression, optional bool, err error) {
	t, err := parseExpansion(value)
	if err != nil {
		return path, false, err
	}
	if len(t) == 1 && t[0].Name == "lookup" && strings.HasPrefix(t[0].LookupType, "dsearch") && len(t[0].Arguments) >= 2 {
		name, err := s.compile(t[0].Arguments[0])
		if err != nil {
			return path, false, err
		}
		dir, err := s.compile(t[0].Arguments[1])
		return migrate.Concat(dir, migrate.Text("/"), name), true, err
	}
	if len(t) == 1 && t[0].Kind == nodeIf && t[0].Condition.Name == "exists" && len(t[0].Arguments) > 0 {
		path, err = s.compile(t[0].Arguments[0])
		return path, true, err
	}
	path, err = s.compile(t)
	return path, false, err
}
