package exim

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

var (
	// queryPrefix matches the start of a list item that is a database query.
	queryPrefix = lazyregexp.New(`^(mysql|pgsql|sqlite|ldapm?)\s*;\s*`)
	// selectColumns captures the column list of a SELECT statement.
	selectColumns = lazyregexp.New(`(?is)^\s*select\s+(.*?)(\sfrom\s|$)`)
	// innermost matches a parenthesized or quoted part of a query, in which commas do not separate columns.
	innermost = lazyregexp.New(`\([^()]*\)|'[^']*'`)
	// databaseServerPattern matches host/database/user/password, with an optional socket path in parentheses after the host.
	databaseServerPattern = lazyregexp.New(`^([^/(]*)(?:\(([^)]*)\))?/([^/]*)/([^/]*)/(.*)$`)
	// ldapQuery matches optional settings followed by an LDAP URL with host, base, attributes, scope and
	// filter.
	ldapQuery = lazyregexp.New(`(?s)^(.*?)(ldap[si]?)://([^/]*)/([^?]*)\?([^?]*)\?([^?]*)\?(.*)$`)
	// ldapSetting matches a name=value setting before the URL.
	ldapSetting = lazyregexp.New(`(\w+)=(?:"([^"]*)"|(\S*))`)
)

// isQuery reports whether the lookup type how takes a query instead of a key and a file.
func isQuery(lookupType string) bool { return queryPrefix.MatchString(lookupType + ";") }

// dbLookup is an SQL or LDAP query converted to a lookup and its key.
type dbLookup struct {
	table, key migrate.Expression
	// multiColumn is set if the query returns several columns, of which a lookup returns only the first.
	multiColumn bool
}

// compileQueryLookup converts ${lookup mysql{query}{yes}{no}} and the other query-style lookups.
func (s scope) compileQueryLookup(n expansionNode) (migrate.Expression, error) {
	q, err := s.addQueryLookup(n.LookupType, n.Arguments[0])
	if err != nil {
		return q.key, err
	}
	value := q.table.Call("get", q.key)
	e, err := s.compileLookupBranches(n, 1, value, hasExactKey(q.table, q.key))
	if err == nil && q.multiColumn && strings.Contains(e.Text, value.Text) {
		err = errors.New("the query returns several columns, but a lookup can return only one")
	}
	return e, err
}

// addQueryLookup adds a lookup for the query t, whose lookup type is how.
func (s scope) addQueryLookup(lookupType string, t expansionText) (q dbLookup, err error) {
	text, key, err := s.parameterizeQuery(t, false)
	if err != nil {
		return q, err
	}
	var row migrate.Mapping
	if strings.HasPrefix(lookupType, "ldap") {
		row, q.multiColumn, err = s.ldapSettings(text)
	} else {
		row, q.multiColumn, err = s.sqlSettings(lookupType, text)
	}
	if err != nil {
		return q, err
	}
	q.table = s.result.AddLookup(lookupType, row)
	q.key = key
	return q, nil
}

// parameterizeQuery returns the query t with placeholders instead of its variables, and the lookup key that
// those variables form. flattened is set on the second pass, after the quote_* operators have been flattened,
// which a query needs if it has both $local_part@$domain and @$domain.
func (s scope) parameterizeQuery(t expansionText, flattened bool) (text string, key migrate.Expression, err error) {
	parts := make([]migrate.Expression, len(t))
	var variables []string
	byText := map[string]migrate.Expression{}
	for i, n := range t {
		if n.Kind == nodeOperator && strings.HasPrefix(n.Name, "quote_") { // bind parameters need no quoting
			parts[i], err = s.compile(n.Arguments[0])
		} else {
			parts[i], err = s.compileNode(n)
		}
		if err != nil {
			return "", key, err
		}
		if _, isConstant := parts[i].Constant(); !isConstant && !slices.Contains(variables, parts[i].Text) {
			variables = append(variables, parts[i].Text)
			byText[parts[i].Text] = parts[i]
		}
	}
	placeholders := map[string]string{}
	domainIndex := slices.IndexFunc(variables, func(v string) bool { return strings.HasSuffix(strings.TrimSuffix(v, ".lowerAscii()"), ".domain") })
	switch {
	case len(variables) > 1 && !flattened:
		var flat expansionText
		for _, n := range t {
			if n.Kind == nodeOperator && strings.HasPrefix(n.Name, "quote_") {
				flat = append(flat, n.Arguments[0]...)
			} else {
				flat = append(flat, n)
			}
		}
		return s.parameterizeQuery(flat, true)
	case len(variables) == 1:
		key = byText[variables[0]]
		placeholders[variables[0]] = migrate.PlaceholderKey
	case len(variables) == 2 && domainIndex >= 0:
		placeholders[variables[1-domainIndex]] = migrate.PlaceholderLocal
		placeholders[variables[domainIndex]] = migrate.PlaceholderDomain
		key = migrate.Concat(mergeAddresses([]migrate.Expression{byText[variables[1-domainIndex]], migrate.Text("@"), byText[variables[domainIndex]]})...)
	default:
		return "", key, errors.New("the query cannot be converted: only queries with one variable, or with a local part and a domain, are supported")
	}
	var b strings.Builder
	for _, part := range parts {
		constant, _ := part.Constant()
		b.WriteString(constant + placeholders[part.Text])
	}
	return strings.TrimSpace(b.String()), key, nil
}

// sqlSettings returns the lookup settings for an SQL query, and whether it selects several columns. lookupType is
// Exim's name for the database type. The database is the first one in the main option for that type, which is then
// reported as converted. An SQLite query may instead start with the path of its file.
func (s scope) sqlSettings(lookupType, query string) (row migrate.Mapping, multiColumn bool, err error) {
	database := migrate.Database{Driver: strings.Replace(lookupType, "pgsql", "postgres", 1)}
	optionName := lookupType + "_servers"
	if lookupType == "sqlite" {
		optionName = "sqlite_dbfile"
	}
	serversOption, _ := findOption(s.file.Main, optionName)
	// The first server has the form host(socket)/database/user/password. The appended "" covers an empty list.
	server := databaseServerPattern.FindStringSubmatch(append(splitList(serversOption.Value, ':'), "")[0])
	switch {
	case lookupType == "sqlite" && strings.HasPrefix(query, "/"):
		database.Name, query = cutField(query)
	case lookupType == "sqlite" && serversOption.Value != "":
		database.Name = serversOption.Value
	case server == nil:
		return nil, false, fmt.Errorf("%s does not specify a database", optionName)
	default:
		// The socket takes precedence over the host.
		database.Host = cmp.Or(server[2], server[1], "localhost")
		database.Name = server[3]
		database.User = server[4]
		database.Password = server[5]
		if lookupType == "pgsql" { // the PostgreSQL driver expects the socket's directory
			database.Host, _, _ = strings.Cut(database.Host, "/.s.PGSQL")
		}
	}
	// Remove parenthesized and quoted parts, in which a comma does not separate columns.
	outerQuery := query
	for innermost.MatchString(outerQuery) {
		outerQuery = innermost.ReplaceAllString(outerQuery, " ")
	}
	columns := selectColumns.FindStringSubmatch(outerQuery)
	if columns == nil {
		return nil, false, errors.New("only SELECT queries can be converted")
	}
	row, err = database.Query(query)
	if err == nil {
		s.reportConverted(serversOption, "the generated lookups query only the first of these databases")
	}
	return row, strings.ContainsAny(columns[1], ",*"), err
}

// ldapSettings returns the lookup settings for an LDAP query, and whether it requests several attributes.
func (s scope) ldapSettings(query string) (row migrate.Mapping, multiColumn bool, err error) {
	// The groups are: 1 settings, 2 scheme, 3 host, 4 base DN, 5 attributes, 6 scope, 7 filter.
	m := ldapQuery.FindStringSubmatch(query)
	if m == nil || strings.ContainsAny(m[1]+m[3], migrate.PlaceholderKey+migrate.PlaceholderLocal+migrate.PlaceholderDomain) {
		return nil, false, errors.New("the LDAP query must be a URL with attributes, a scope and a filter, and its server and credentials must be constant")
	}
	base, err := url.PathUnescape(m[4])
	filter, err2 := url.PathUnescape(m[7])
	err = cmp.Or(err, err2)
	if err != nil {
		return nil, false, fmt.Errorf("invalid LDAP URL: %w", err)
	}
	filter = strings.NewReplacer("%", "%%", migrate.PlaceholderKey, "%s", migrate.PlaceholderLocal, "%u", migrate.PlaceholderDomain, "%d").Replace(filter)
	search := migrate.LDAPSearch{Base: base, Attributes: splitList(m[5], ','), Scope: cmp.Or(m[6], "base"), Filter: filter}
	hosts := []string{m[3]}
	if o, ok := findOption(s.file.Main, "ldap_default_servers"); ok && m[3] == "" {
		hosts = splitList(o.Value, ':')
		s.reportConverted(o, "the generated lookups query these servers")
	}
	for _, host := range hosts {
		search.Servers = append(search.Servers, m[2]+"://"+cmp.Or(host, "localhost"))
	}
	if o, ok := findOption(s.file.Main, "ldap_start_tls"); ok && isTrue(o.Value) {
		search.StartTLS = m[2] == "ldap"
		s.reportConverted(o, "lookups[].ldap.starttls")
	}
	for _, setting := range ldapSetting.FindAllStringSubmatch(m[1], -1) {
		switch strings.ToLower(setting[1]) {
		case "user":
			// The value is either quoted (group 2) or unquoted (group 3).
			search.BindDN = setting[2] + setting[3]
		case "pass":
			search.Password = setting[2] + setting[3]
		}
	}
	row, err = search.Settings()
	return row, len(search.Attributes) > 1, err
}
