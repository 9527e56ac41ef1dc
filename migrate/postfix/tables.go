package postfix

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"quorumta/internal/lazyregexp"
	"quorumta/internal/textfile"
	"quorumta/internal/textutil"
	"quorumta/migrate"
)

// table is a converted Postfix table. It returns an expression for the result of looking up k, which evaluates
// to otherwise if there is no match.
type table func(k lookupKey, otherwise migrate.Expression) migrate.Expression

// emptyString returns the empty string literal, which is the result of a lookup without a match.
func emptyString() migrate.Expression { return migrate.Text("") }

// convertTables combines a list of tables into one. Every table is searched for the full address before any is
// searched for its domain.
func (c *sourceReader) convertTables(value string) (table, error) {
	var list []table
	for _, spec := range splitList(value) {
		t, err := c.convertTable(spec)
		if err != nil {
			return nil, err
		}
		list = append(list, t)
	}
	return func(k lookupKey, otherwise migrate.Expression) migrate.Expression {
		rounds := []lookupKey{k}
		if len(list) > 1 {
			rounds = k.searchRounds()
		}
		for _, k := range slices.Backward(rounds) {
			for _, t := range slices.Backward(list) {
				otherwise = t(k, otherwise)
			}
		}
		return otherwise
	}, nil
}

// indexedTableTypes lists the table types whose source is a text file of keys and values.
var indexedTableTypes = []string{"hash", "btree", "lmdb", "cdb", "dbm", "sdbm", "texthash"}

// convertTable converts a table specification of the form type:name.
func (c *sourceReader) convertTable(spec string) (table, error) {
	kind, name, _ := strings.Cut(spec, ":")
	name = strings.TrimSpace(name)
	inline := ""
	isInline := false
	if inner, rest, ok := cutBraces(name); ok && strings.TrimSpace(rest) == "" {
		inline = inner
		isInline = true
	}
	switch kind {
	case "proxy":
		return c.convertTable(name)
	case "hash", "btree", "lmdb", "cdb", "dbm", "sdbm", "texthash":
		c.reportStaleTable(kind, c.resolveQueuePath(name))
		return c.fileTable(name, nil), nil
	case "regexp", "pcre":
		if isInline {
			return inlinePatternTable(kind, splitList(inline))
		}
		return c.fileTable(name, migrate.Mapping{}.With("form", "patterns")), nil
	case "cidr":
		if isInline {
			return inlineCIDRTable(splitList(inline))
		}
		return c.fileTable(name, migrate.Mapping{}.With("form", "nets")), nil
	case "static":
		if isInline {
			name = inline
		}
		return func(lookupKey, migrate.Expression) migrate.Expression { return migrate.Text(name) }, nil
	case "inline":
		return c.inlineTable(splitList(inline)), nil
	case "pipemap":
		return c.pipeTable(splitList(inline))
	case "mysql", "pgsql", "sqlite", "ldap":
		return c.databaseTable(kind, name)
	case "unionmap":
		return c.unionTable(splitList(inline))
	case "unix":
		if file := accountFiles[name]; file != "" {
			return c.fileTable(file, nil), nil
		}
		return nil, fmt.Errorf("the table %s is not supported", spec)
	case "memcache", "tcp", "socketmap", "nis", "environ", "fail", "randmap":
		return nil, fmt.Errorf("the table type %s cannot be converted; add the table to the lookups section by hand", kind)
	}
	return nil, fmt.Errorf("invalid table %q: expected type:name", spec)
}

// fileTable returns a table backed by a file. It reads the source file instead of the compiled .db file.
func (c *sourceReader) fileTable(path string, settings migrate.Mapping) table {
	path = c.resolveQueuePath(strings.TrimSuffix(path, ".db"))
	return c.lookupTable(strings.TrimSuffix(filepath.Base(path), filepath.Ext(path)), append(migrate.Mapping{}.With("file", path), settings...))
}

// reportStaleTable reports a table whose source was edited after it was last compiled.
func (c *sourceReader) reportStaleTable(kind, path string) {
	suffix := map[string]string{"hash": ".db", "btree": ".db", "lmdb": ".lmdb", "cdb": ".cdb"}[kind]
	source, err := os.Stat(path)
	if compiled, bad := os.Stat(path + suffix); err == nil && bad == nil && source.ModTime().After(compiled.ModTime().Add(time.Minute)) {
		c.result.AddEntry(migrate.ReportEntry{
			File: path, Option: "table",
			Outcome: migrate.Rerouted, Reason: "the file is newer than " + path + suffix + ", so it may have changes that Postfix does not use yet",
		})
	}
}

// accountFiles maps the names of Postfix's unix: tables to system files.
var accountFiles = map[string]string{"passwd.byname": "/etc/passwd", "group.byname": "/etc/group"}

// lookupTable returns a table backed by an entry in lookups, which is added on first use.
func (c *sourceReader) lookupTable(name string, settings migrate.Mapping) table {
	lookup := func(k lookupKey, forms []string, otherwise migrate.Expression) migrate.Expression {
		row := settings
		method := "find"
		forms = slices.DeleteFunc(slices.Clone(forms), func(form string) bool { return k.noCatchAll && form == "@domain" })
		switch {
		case k.noCatchAll && len(forms) == 0:
			return otherwise
		case k.exact:
			method = "get"
		case settings.Get("form") == nil:
			row = slices.Clone(settings).With("find", forms)
		}
		if text, ok := otherwise.Constant(); ok && text == "" {
			return c.result.AddLookup(name, row).Call(method, k.typedValue)
		}
		return c.result.AddLookup(name, row).Call(method, k.typedValue, otherwise)
	}
	return func(k lookupKey, otherwise migrate.Expression) migrate.Expression {
		if k.partial && settings.Get("form") != nil { // pattern tables are searched for the full key only
			return otherwise
		}
		// For an address in a local domain, Postfix tries the bare local part before @domain.
		if at := slices.Index(k.forms, "@domain"); k.domain != "" && at >= 0 && c.hasBareNames(settings) {
			return migrate.Conditional(c.isLocal(k.domain), lookup(k, slices.Insert(slices.Clone(k.forms), at, "local"), otherwise),
				lookup(k, k.forms, otherwise))
		}
		return lookup(k, k.forms, otherwise)
	}
}

// hasBareNames reports whether a table has a key that is a local part without a domain. It assumes that SQL
// and LDAP tables do.
func (c *sourceReader) hasBareNames(settings migrate.Mapping) bool {
	path, ok := settings.Get("file").(string)
	if !ok || settings.Get("form") != nil {
		return !ok
	}
	return path == accountFiles["passwd.byname"] || slices.ContainsFunc(c.readTable(path), func(l logicalLine) bool {
		name, text := splitEntry(l.text)
		return !strings.Contains(name, "@") && (!strings.Contains(name, ".") || strings.Contains(text, "@"))
	})
}

// unionTable converts a unionmap, which joins the results of all its tables with commas.
func (c *sourceReader) unionTable(specs []string) (table, error) {
	var list []table
	for _, spec := range specs {
		t, err := c.convertTable(spec)
		if err != nil {
			return nil, err
		}
		list = append(list, t)
	}
	return func(k lookupKey, otherwise migrate.Expression) migrate.Expression {
		var results []migrate.Expression
		for _, t := range list {
			results = append(results, t(k, emptyString()))
		}
		all := joinFound(results)
		return migrate.Conditional(migrate.Relation(all, "==", emptyString()), otherwise, all)
	}, nil
}

// joinFound returns the non-empty results, separated by commas.
func joinFound(results []migrate.Expression) migrate.Expression {
	x := migrate.Member("x")
	return migrate.List(results...).Call("filter", x, isFound(x)).Call("join", migrate.Text(","))
}

// resolveQueuePath returns the path of a file as Postfix finds it: its processes run in queue_directory.
func (c *sourceReader) resolveQueuePath(name string) string {
	return resolvePath(c.main.value("queue_directory"), name)
}

// splitEntry splits a table line at the first white space into key and result.
func splitEntry(line string) (string, string) {
	line = strings.TrimSpace(line)
	i := strings.IndexAny(line, " \t")
	if i < 0 {
		return line, ""
	}
	return line[:i], strings.TrimSpace(line[i:])
}

// inlineTable converts inline:{a=b, {c = d}}. The most specific key wins, regardless of its position.
func (c *sourceReader) inlineTable(list []string) table {
	rows := make([][2]string, len(list))
	for i, pair := range list {
		name, text, _ := strings.Cut(pair, "=")
		rows[i] = [2]string{strings.ToLower(strings.TrimSpace(name)), strings.TrimSpace(text)}
	}
	// Sort the least specific keys first, because each later row wraps the earlier ones and so takes precedence.
	slices.SortStableFunc(rows, func(a, b [2]string) int { return cmp.Or(keyPriority(a[0])-keyPriority(b[0]), len(a[0])-len(b[0])) })
	return func(k lookupKey, otherwise migrate.Expression) migrate.Expression {
		for _, row := range rows {
			otherwise = migrate.Conditional(c.keyMatches(k, row[0]), migrate.Text(row[1]), otherwise)
		}
		return otherwise
	}
}

// keyPriority ranks a table key by its form. Postfix tries forms with a higher rank first.
func keyPriority(name string) int {
	switch at := strings.IndexByte(name, '@'); {
	case name == "*" || at == len(name)-1:
		return 0 // "*" or user@
	case at > 0:
		return 3 // user@domain
	case at < 0 && !strings.Contains(name, "."):
		return 2 // a bare user name
	}
	return 1 // @domain or a domain
}

// keyMatches returns a condition that the table key name matches one of the forms of k.
func (c *sourceReader) keyMatches(k lookupKey, name string) migrate.Expression {
	equal := func(e migrate.Expression, text string) migrate.Expression {
		if known, constant := e.Constant(); constant {
			return migrate.EqualFold(migrate.Text(known), text)
		}
		return migrate.Relation(e, "==", migrate.Text(text))
	}
	// The condition for a key form applies only if k tries that form.
	form := func(form string, is migrate.Expression) migrate.Expression {
		if !slices.Contains(k.forms, form) {
			return migrate.Never()
		}
		return is
	}
	isUser := func(name string) migrate.Expression {
		user := migrate.Member(k.typedValue.Text + ".local")
		if strings.Contains(c.main.value("recipient_delimiter"), "+") {
			return migrate.Or(equal(user, name), user.Call("lowerAscii").Call("startsWith", migrate.Text(name+"+")))
		}
		return equal(user, name)
	}
	local, domain, hasAt := strings.Cut(name, "@")
	keyDomain := k.text
	isAddress := k.text.Text == k.typedValue.Text+".address"
	if isAddress {
		keyDomain = migrate.Member(k.typedValue.Text + ".domain")
	}
	switch {
	case k.exact && k.typedValue.Text != k.text.Text: // k is a list of hosts
		return migrate.Relation(migrate.Text(name), "in", k.typedValue)
	case k.exact && hasAt && strings.HasSuffix(k.text.Text, ".domain"): // a domain would equal "@domain"
		return migrate.Never()
	case k.exact:
		return equal(k.text, name)
	case name == "*":
		return form("*", migrate.Always())
	case k.typedValue.Text == "client.ip":
		return migrate.Or(equal(k.text, name), k.text.Call("startsWith", migrate.Text(name+".")))
	case name == "<>" && isAddress:
		return form("address", equal(k.text, ""))
	case hasAt && (!isAddress || (local == "" && k.noCatchAll)):
		return migrate.Never()
	case hasAt && local == "":
		return form("@domain", equal(keyDomain, domain))
	case hasAt && domain == "":
		return form("local@", isUser(local))
	case hasAt:
		withoutExtension := k.text.Call("lowerAscii").Call("replaceMatches", migrate.Text(`\+[^@]*@`), migrate.Text("@"))
		return migrate.Or(form("address", equal(k.text, name)), form("plain", equal(withoutExtension, strings.ToLower(name))))
	case strings.HasPrefix(name, "."):
		return form(".parents", keyDomain.Call("endsWith", migrate.Text(strings.ToLower(name))))
	case k.domain != "":
		return form("@domain", migrate.And(isUser(name), c.isLocal(k.domain)))
	}
	return migrate.Or(form("domain", equal(keyDomain, name)), form("parents", keyDomain.Call("endsWith", migrate.Text("."+strings.ToLower(name)))))
}

// pattern is an entry of a regexp or pcre table.
type pattern struct {
	expr    string // in Go syntax
	negated bool
	text    string
	// flags holds the flags other than i.
	flags string
}

// patternResult matches what follows a pattern: its flags and the result.
var patternResult = lazyregexp.New(`^([a-zA-Z]*)\s+(.*)$`)

// splitPattern splits a line of the form [!]/pattern/flags result, which may have another delimiter. It leaves the
// pattern and its flags as they are.
func splitPattern(line string) (p pattern, ok bool) {
	entry, negated := strings.CutPrefix(strings.TrimSpace(line), "!")
	if entry == "" || textutil.IsWordByte(entry[0]) {
		return p, false
	}
	for i := 1; i < len(entry); i++ {
		if entry[i] == '\\' {
			i++
		} else if entry[i] == entry[0] {
			m := patternResult.FindStringSubmatch(entry[i+1:])
			if m == nil {
				break
			}
			return pattern{expr: entry[1:i], negated: negated, flags: m[1], text: m[2]}, true
		}
	}
	return p, false
}

// parsePattern parses "/pattern/flags result" for a table of the given kind. As in Postfix, matching ignores case
// unless the i flag is given.
func parsePattern(kind, line string) (pattern, error) {
	source, ok := splitPattern(line)
	if !ok {
		return pattern{}, fmt.Errorf("the pattern table entry %q cannot be converted", line)
	}
	p := source
	p.expr = strings.ReplaceAll(p.expr, `\/`, "/")
	p.flags = strings.ReplaceAll(p.flags, "i", "")
	if kind == "pcre" && strings.Contains(p.flags, "x") {
		p.expr = extendedSyntax.ReplaceAllString(p.expr, "$1")
		p.flags = strings.ReplaceAll(p.flags, "x", "")
	}
	if !strings.Contains(source.flags, "i") {
		p.expr = "(?i)" + p.expr
	}
	if _, err := regexp.Compile(p.expr); err != nil {
		return p, fmt.Errorf("the regular expression /%s/ is not valid RE2 syntax: %w", source.expr, err)
	}
	return p, nil
}

// extendedSyntax matches what the x flag of PCRE ignores, or else captures an escape or a character class.
var extendedSyntax = lazyregexp.New(`(\\.|\[\^?\]?(?:\[:\w+:\]|\\.|[^\]\\])*\])|\s+|#.*`)

// patternLines returns the entries of a regexp or pcre table, which is a file or is inline at the given line.
func (c *sourceReader) patternLines(name string, line int) (rows []logicalLine) {
	inner, _, inline := cutBraces(strings.TrimSpace(name))
	if !inline {
		return c.readTable(c.resolveQueuePath(name))
	}
	for _, row := range splitList(inner) {
		rows = append(rows, logicalLine{row, line})
	}
	return rows
}

// groupReference matches $1, ${1} and $(1) in the result of an entry.
var groupReference = lazyregexp.New(`\$(\d)|\$\{(\d)\}|\$\((\d)\)`)

// inlinePatternTable converts the entries of an inline regexp or pcre table.
func inlinePatternTable(kind string, list []string) (table, error) {
	rows := make([]pattern, len(list))
	for i, line := range list {
		var err error
		rows[i], err = parsePattern(kind, line)
		if err != nil {
			return nil, err
		} else if strings.Trim(rows[i].flags, "ms") != "" { // a key has no line breaks
			return nil, fmt.Errorf("the flags of the pattern table entry %q cannot be converted", line)
		}
	}
	return func(k lookupKey, otherwise migrate.Expression) migrate.Expression {
		for i := len(rows) - 1; i >= 0 && !k.partial; i-- {
			row := rows[i]
			is := k.text.Call("matches", migrate.Text(row.expr))
			if row.negated {
				is = migrate.Not(is)
			}
			text := migrate.Text(row.text)
			if groupReference.MatchString(row.text) {
				text = k.text.Call("replaceMatches",
					migrate.Text("(?s)^.*?(?:"+row.expr+").*$"), migrate.Text(groupReference.ReplaceAllString(row.text, "$$$1$2$3")))
			}
			otherwise = migrate.Conditional(is, text, otherwise)
		}
		return otherwise
	}, nil
}

// inlineCIDRTable converts the entries of an inline cidr table.
func inlineCIDRTable(list []string) (table, error) {
	for _, line := range list {
		if net, _ := splitEntry(line); strings.HasPrefix(net, "!") || net == "if" || net == "endif" {
			return nil, fmt.Errorf("the cidr table entry %q cannot be converted", line)
		}
	}
	return func(k lookupKey, otherwise migrate.Expression) migrate.Expression {
		for _, l := range slices.Backward(list) {
			net, text := splitEntry(l)
			otherwise = migrate.Conditional(migrate.Function("cidr", migrate.Text(withPrefixLength(net))).Call("containsIP", k.typedValue),
				migrate.Text(text), otherwise)
		}
		return otherwise
	}, nil
}

// withPrefixLength returns net in CIDR notation, without brackets.
func withPrefixLength(net string) string {
	net = strings.NewReplacer("[", "", "]", "").Replace(net)
	switch {
	case strings.Contains(net, "/"):
		return net
	case strings.Contains(net, ":"):
		return net + "/128"
	}
	return net + "/32"
}

// pipeTable converts a pipemap, which looks up the result of each table in the next.
func (c *sourceReader) pipeTable(specs []string) (table, error) {
	var list []table
	for _, spec := range specs {
		t, err := c.convertTable(spec)
		if err != nil {
			return nil, err
		}
		list = append(list, t)
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("the pipemap table does not list any tables")
	}
	return func(k lookupKey, otherwise migrate.Expression) migrate.Expression {
		exists := migrate.Always()
		for _, t := range list[:len(list)-1] {
			result := t(k, emptyString())
			exists = migrate.And(exists, migrate.Relation(result, "!=", emptyString()))
			k = lookupKey{typedValue: result, text: result, exact: true}
		}
		return migrate.Conditional(exists, list[len(list)-1](k, otherwise), otherwise)
	}, nil
}

// normalizeNetwork converts an item of mynetworks to the syntax of nets: it removes brackets and unmaps
// IPv4-mapped prefixes.
func normalizeNetwork(word string) string {
	word = strings.NewReplacer("[", "", "]", "").Replace(word)
	if p, err := netip.ParsePrefix(word); err == nil && p.Addr().Is4In6() && p.Bits() >= 96 {
		return netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-96).String()
	}
	return word
}

// isNetwork reports whether word looks like an IPv4 or IPv6 address or network.
func isNetwork(word string) bool {
	return regexp.MustCompile(`^([0-9.]+|[0-9a-fA-F:]*:[0-9a-fA-F:]*)(/\d+)?$`).MatchString(word)
}

// readTable returns the logical lines of a table file, or nil if it is unreadable. The result is cached.
func (c *sourceReader) readTable(path string) []logicalLine {
	lines, read := c.tableLines[path]
	if !read {
		if text, err := textfile.Read(path); err == nil {
			lines = logicalLines(string(text))
		}
		if c.tableLines == nil {
			c.tableLines = map[string][]logicalLine{}
		}
		c.tableLines[path] = lines
	}
	return lines
}
