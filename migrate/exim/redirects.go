package exim

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"quorumta/migrate"
)

// convertRedirect returns the redirect settings for a redirect router.
func (c *conversion) convertRedirect(d driverConfig) (migrate.Mapping, error) {
	r := migrate.Mapping{}
	if o, ok := findOption(d.Options, "file"); ok {
		return nil, fmt.Errorf("a per-recipient file (file = %s) cannot be converted", o.Value)
	}
	o, ok := findOption(d.Options, "data")
	if !ok {
		return nil, errors.New("the redirect router has no data option")
	}
	t, err := parseExpansion(o.Value)
	if err != nil {
		return nil, err
	}
	if path, ok := aliasFile(t); ok && migrate.FileMayExist(path) {
		r = r.With("files", []string{path}).With("key", "rcpt.local")
	} else {
		e, err := c.redirectScope(d, t).compile(t)
		if err != nil {
			return nil, err
		}
		if strings.Contains(e.Text, "header[") {
			return nil, errors.New("the redirect cannot be converted because it takes addresses from a header, which the sender controls")
		}
		r = r.With("data", e.Text)
	}
	c.reportConverted(o, "routers[].redirect")
	domain, err := c.redirectDomain(d)
	if err != nil {
		return nil, err
	}
	r = r.With("qualify_domain", domain)
	for _, name := range []string{"pipe_transport", "file_transport"} {
		t, ok := findOption(d.Options, name)
		if !ok {
			continue
		}
		if c.hasTransport(t.Value) {
			r = r.With(name, t.Value)
			c.reportConverted(t, "routers[].redirect."+name)
		} else {
			c.report(t, migrate.Stricter, "the transport "+t.Value+" cannot be converted; mail for aliases that need it is deferred")
		}
	}
	if allowed, _ := findOption(d.Options, "allow_fail"); allowed.Value != "true" {
		c.reportAliasItem(o, ":fail:", migrate.Stricter, "without allow_fail, Exim defers the mail for :fail:, but now it is rejected")
	}
	if files, _ := findOption(d.Options, "file_transport"); files.Value == "" {
		c.reportAliasItem(o, "/dev/null", migrate.Rerouted, "without file_transport, Exim does not deliver to /dev/null and reports an error, but now the mail is discarded")
	}
	for _, name := range []string{"allow_fail", "allow_defer", "check_ancestor", "directory_transport"} {
		o, _ := findOption(d.Options, name)
		c.reportConverted(o, migrate.NotNeededPrefix+"aliases always support this")
	}
	return r, nil
}

// reportAliasItem reports each use of item in a redirect router's data option and in the files that it names.
// outcome applies to a use in the option itself.
func (c *conversion) reportAliasItem(data configOption, item string, outcome migrate.Outcome, reason string) {
	c.checkValues(data.Value, func(value string) bool { return strings.Contains(value, item) }, reason)
	if strings.Contains(data.Value, item) {
		c.report(data, outcome, reason)
	}
}

// redirectDomain returns the domain with which a redirect router qualifies addresses, or "" for the recipient's.
func (c *conversion) redirectDomain(d driverConfig) (string, error) {
	if keep, _ := findOption(d.Options, "qualify_preserve_domain"); keep.Value == "true" {
		c.reportConverted(keep, "addresses without a domain are qualified with the recipient's domain")
		return "", nil
	}
	o, ok := findOption(d.Options, "qualify_domain")
	if !ok {
		return c.qualifyDomain(), nil
	}
	e, err := c.defaultScope().compileString(o.Value)
	if err != nil || (!isStatic(e) && e.Text != "rcpt.domain") {
		return "", errors.New("qualify_domain cannot be converted because it is not constant")
	}
	c.reportConverted(o, "routers[].redirect.qualify_domain")
	return strings.TrimPrefix(e.Template(), "${rcpt.domain}"), nil
}

// aliasFile returns FILE if t is exactly ${lookup{$local_part}lsearch{FILE}}.
func aliasFile(t expansionText) (string, bool) {
	if len(t) != 1 || t[0].Name != "lookup" || t[0].LookupType != "lsearch" || len(t[0].Arguments) != 2 {
		return "", false
	}
	path, ok := constantText(t[0].Arguments[1])
	return path, ok && isVariable(t[0].Arguments[0], "local_part")
}

// redirectScope returns the scope for the data of a redirect router. Exim routes with the local part in lowercase,
// which shows if data copies it into the new address.
func (c *conversion) redirectScope(d driverConfig, data expansionText) scope {
	caseful, _ := findOption(d.Options, "caseful_local_part")
	if isTrue(caseful.Value) || !slices.ContainsFunc(data, func(n expansionNode) bool { return n.Kind == nodeVariable && n.Name == "local_part" }) {
		return c.defaultScope()
	}
	return scope{conversion: c, names: map[string]migrate.Expression{"local_part": migrate.Member("rcpt.local.lowerAscii()")}}
}
