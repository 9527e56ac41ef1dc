package exim

import (
	"fmt"
	"path/filepath"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// fileLookupType matches the single-key lookup types that can be converted.
var fileLookupType = lazyregexp.New(`^((partial[0-2]?-)?(lsearch|dbm|dbmnz|cdb)(\*@?)?|n?wildlsearch|iplsearch)$`)

// addFileLookup adds a lookup for the file at path with the Exim lookup type lookupType. method is "get" for exact
// keys, or "find" if partial keys are tried too.
func (c *conversion) addFileLookup(lookupType, path string, key migrate.Expression) (table migrate.Expression, method string, err error) {
	lookupType = strings.TrimSuffix(lookupType, ",cache=no")
	if !fileLookupType.MatchString(lookupType) {
		return table, "", fmt.Errorf("the lookup type %s cannot be converted; add the table to the lookups section by hand", lookupType)
	}
	path = strings.TrimSuffix(path, ".db")
	if !filepath.IsAbs(path) {
		return table, "", fmt.Errorf("the lookup file %q is not an absolute path", path)
	}
	row := migrate.Mapping{}.With("file", path)
	forms := []string{"domain"}
	isAddress := typedValue(key).Text != key.Text || strings.Contains(key.Text, `"@`)
	if isAddress {
		forms = []string{"address"}
	}
	wildcard := strings.HasSuffix(lookupType, "wildlsearch")
	partial := strings.HasPrefix(lookupType, "partial")
	if isAddress && (wildcard || strings.HasSuffix(lookupType, "*@")) {
		forms = append(forms, "@domain")
	}
	if partial && !isAddress {
		forms = append(forms, ".domain")
	}
	if wildcard || partial {
		forms = append(forms, ".parents")
	}
	if hasDefaultEntry(lookupType) {
		forms = append(forms, "*")
	}
	method = "find"
	switch {
	case lookupType == "iplsearch":
		row = row.With("form", "nets")
	case len(forms) > 1:
		row = row.With("find", forms)
	default:
		method = "get"
	}
	if err := c.checkKeys(lookupType, path); err != nil {
		return table, "", err
	}
	name := strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
	return c.result.AddLookup(name, row), method, nil
}

// compileLookup converts ${lookup{key}type{file}{yes}{no}} and the query-style lookups.
func (s scope) compileLookup(n expansionNode) (migrate.Expression, error) {
	if isQuery(n.LookupType) {
		return s.compileQueryLookup(n)
	}
	if len(n.Arguments) < 2 || strings.HasPrefix(n.LookupType, "dnsdb") {
		return migrate.Expression{}, fmt.Errorf("${lookup %s{…}} cannot be converted", n.LookupType)
	}
	path, ok := constantText(n.Arguments[1])
	if !ok {
		return s.compilePerDomainLookup(n)
	}
	if strings.HasPrefix(n.LookupType, "dsearch") {
		key, err := s.compile(n.Arguments[0])
		if err != nil {
			return key, err
		}
		found := key
		if strings.Contains(n.LookupType, "ret=full") {
			found = migrate.Concat(migrate.Text(strings.TrimSpace(path)+"/"), key)
		}
		return s.compileLookupBranches(n, 2, found, s.inDirectory(path, key))
	}
	key, err := s.compile(n.Arguments[0])
	if err != nil {
		return key, err
	}
	table, method, err := s.addFileLookup(n.LookupType, strings.TrimSpace(path), key)
	if err != nil {
		return table, err
	}
	// For $host, the next hop's canonical name is a key too.
	if key.Text == s.hostVariable().Text {
		key = s.canonical.NextHopKeys()
		s.hostTables = append(s.hostTables, strings.TrimSuffix(strings.TrimSpace(path), ".db"))
	}
	if method == "find" {
		key = withDefaultKey(n.LookupType, typedValue(key))
		return s.compileLookupBranches(n, 2, table.Call(method, key), migrate.Relation(key, "in", table))
	}
	return s.compileLookupBranches(n, 2, table.Call(method, key), hasExactKey(table, key))
}

// hasDefaultEntry reports whether a lookup type falls back to the entry "*".
func hasDefaultEntry(lookupType string) bool {
	return strings.Contains(lookupType, "wildlsearch") || strings.Contains(lookupType, "*") || strings.HasPrefix(lookupType, "partial0")
}

// withDefaultKey appends "*" to a key that may be an IP address, for which lookups[].find does not try that entry.
func withDefaultKey(lookupType string, key migrate.Expression) migrate.Expression {
	if !hasDefaultEntry(lookupType) {
		return key
	}
	switch {
	case key.Text == nextHopHosts, strings.HasSuffix(key.Text, " + "+nextHopHosts+")"):
		return migrate.Member("(" + key.Text + ` + ["*"])`)
	case key.Text == "client.ip":
		return migrate.List(migrate.Member("string(client.ip)"), migrate.Text("*"))
	}
	return key
}

// inDirectory returns a condition that the directory at path has a file with the given name.
func (s scope) inDirectory(path string, name migrate.Expression) migrate.Expression {
	path = strings.TrimSpace(path)
	if !migrate.FileMayExist(path) {
		return s.fileExists(path)
	}
	return hasExactKey(s.result.AddLookup(filepath.Base(path), migrate.Mapping{}.With("folder", path)), name)
}

// compilePerDomainLookup converts a lookup in a file that is named after the recipient's domain, such as
// /etc/virtual/$domain.
func (s scope) compilePerDomainLookup(n expansionNode) (migrate.Expression, error) {
	path, err := s.compile(n.Arguments[1])
	if err != nil {
		return path, err
	}
	key, err := s.compile(n.Arguments[0])
	if err != nil {
		return key, err
	}
	template := strings.ReplaceAll(path.Template(), "${rcpt.domain}", "${domain}")
	if strings.Count(template, "${") != 1 || !strings.Contains(template, "${domain}") || !strings.HasPrefix(template, "/") ||
		!strings.HasPrefix(n.LookupType, "lsearch") || (key.Text != "rcpt.local" && key.Text != "rcpt.address") {
		return migrate.Expression{}, fmt.Errorf("${lookup…} cannot be converted because its file name is not constant")
	}
	table := s.result.AddLookup(filepath.Base(filepath.Dir(template)), migrate.Mapping{}.With("file", template))
	if strings.Contains(n.LookupType, "*") {
		return s.compileLookupBranches(n, 2, table.Call("find", migrate.Member("rcpt")), migrate.Relation(migrate.Member("rcpt"), "in", table))
	}
	address := migrate.Member("rcpt.address")
	return s.compileLookupBranches(n, 2, table.Call("get", address), hasExactKey(table, address))
}

// nextHopHosts is the policy variable that lists the next hops, and firstHost is the first of them.
const (
	nextHopHosts = "site.hosts"
	firstHost    = "site.hosts[0]"
)

// hasExactKey returns a condition that table contains key, even with an empty value. The "in" operator would
// also match partial keys.
func hasExactKey(table, key migrate.Expression) migrate.Expression {
	return migrate.Relation(table.Call("get", key, migrate.Text("?")), "!=", migrate.Text("?"))
}

// typedValue returns the address or IP address value behind a string expression, from which a lookup can
// derive partial keys. It returns any other expression unchanged.
func typedValue(key migrate.Expression) migrate.Expression {
	if inner, ok := strings.CutPrefix(key.Text, "string("); ok && strings.Count(inner, ")") == 1 {
		return migrate.Member(strings.TrimSuffix(inner, ")"))
	}
	if inner, ok := strings.CutSuffix(key.Text, ".address"); ok && !strings.ContainsAny(inner, " (.") {
		return migrate.Member(inner)
	}
	return key
}

// recognizeMXCheck recognizes dnsdb lookups of one domain's MX or address records, and returns the equivalent
// dns.takes_mail call.
func (s scope) recognizeMXCheck(t expansionText) (migrate.Expression, bool) {
	domain := ""
	for _, n := range t {
		if n.Kind != nodeItem || n.Name != "lookup" || !strings.HasPrefix(n.LookupType, "dnsdb") || len(n.Arguments) != 1 {
			return migrate.Expression{}, false
		}
		query := n.Arguments[0]
		if len(query) != 2 || query[0].Kind != nodeLiteral || !dnsQuery.MatchString(query[0].Text) {
			return migrate.Expression{}, false
		}
		e, err := s.compileNode(query[1])
		if err != nil || (domain != "" && e.Text != domain) {
			return migrate.Expression{}, false
		}
		domain = e.Text
	}
	if domain == "" {
		return migrate.Expression{}, false
	}
	return migrate.Function("dns.takes_mail", migrate.Member(domain)), true
}

var (
	// dnsQuery matches the part of a dnsdb query before the domain name.
	dnsQuery = lazyregexp.New(`^(?:\w+,\s*)*(?:mxh?|a|aaaa|a\+)=$`)
	// lineBegins and lineEnds match the text around the key in a pattern that finds the key's line in a file.
	lineBegins = lazyregexp.New(`^\(\?[im]*m[im]*\)\^([\w.-]*:?)(?:\\Q)?$`)
	lineEnds   = lazyregexp.New(`^(?:\\E)?\\s[+*](?:\(\\S\.\*\)\$?|(\S*))$`)
)

// recognizeFileMatch recognizes a match against ${readfile…} that finds the line for a key, an idiom for keys
// that lsearch cannot handle. It returns the equivalent lookup, and any pattern that the result must match.
func (s scope) recognizeFileMatch(subject, pattern expansionText) (result migrate.Expression, rest string, ok bool) {
	if len(subject) != 1 || subject[0].Name != "readfile" || len(pattern) < 3 {
		return result, "", false
	}
	path, isConstant := constantText(subject[0].Arguments[0])
	prefixMatch := lineBegins.FindStringSubmatch(pattern[0].Text)
	suffixMatch := lineEnds.FindStringSubmatch(pattern[len(pattern)-1].Text)
	if !isConstant || prefixMatch == nil || suffixMatch == nil {
		return result, "", false
	}
	key, err := s.compile(pattern[1 : len(pattern)-1])
	if err != nil {
		return result, "", false
	}
	row := migrate.Mapping{}.With("file", path)
	name := strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
	// Text before the key, such as "To:", is a tag.
	if prefixMatch[1] != "" {
		row = row.With("tag", prefixMatch[1])
		name = strings.TrimSuffix(prefixMatch[1], ":")
	}
	return s.result.AddLookup(name, row).Call("get", key), suffixMatch[1], true
}
