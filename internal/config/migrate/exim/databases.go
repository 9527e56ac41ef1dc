package exim

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/config/migrate"
	"quorumta/internal/config/migrate/exim/expansion"
	"quorumta/internal/config/migrate/exim/settings"
)

var (
	// queried begins a member of a list that is a query.
	queried = regexp.MustCompile(`^(mysql|pgsql|sqlite|ldapm?)\s*;\s*`)
	// selected are the columns of a query.
	selected = regexp.MustCompile(`(?is)^\s*select\s+(.*?)(\sfrom\s|$)`)
	// innermost is a call or a quoted text, whose commas separate no columns.
	innermost = regexp.MustCompile(`\([^()]*\)|'[^']*'`)
	// server is host/database/user/password, with the path of a socket in parentheses.
	server = regexp.MustCompile(`^([^/(]*)(?:\(([^)]*)\))?/([^/]*)/([^/]*)/(.*)$`)
	// ldapQuery is settings, then a URL: host, base, attributes, scope, filter.
	ldapQuery = regexp.MustCompile(`(?s)^(.*?)(ldap[si]?)://([^/]*)/([^?]*)\?([^?]*)\?([^?]*)\?(.*)$`)
	// ldapSetting is name=value before the URL.
	ldapSetting = regexp.MustCompile(`(\w+)=(?:"([^"]*)"|(\S*))`)
)

// isQuery reports whether lookups of a type have a query in the place of a key and a file.
func isQuery(how string) bool { return queried.MatchString(how + ";") }

// question is a query to a database or a directory.
type question struct {
	table, key migrate.Expression
	// wide: it has several columns, of which a lookup gives the first alone.
	wide bool
}

// queryLookup is ${lookup mysql{query}{yes}{no}}, and the like.
func (s scope) queryLookup(n expansion.Node) (migrate.Expression, error) {
	q, err := s.question(n.How, n.Arguments[0])
	if err != nil {
		return q.key, err
	}
	value := q.table.Call("get", q.key)
	e, err := s.found(n, 1, value, present(q.table, q.key))
	if err == nil && q.wide && strings.Contains(e.Text, value.Text) {
		err = errors.New("the query returns several columns, but a lookup can return only one")
	}
	return e, err
}

// question makes a lookup of a query.
func (s scope) question(how string, t expansion.Text) (q question, err error) {
	text, key, err := s.marked(t, false)
	if err != nil {
		return q, err
	}
	var row migrate.Row
	if strings.HasPrefix(how, "ldap") {
		row, q.wide, err = s.ldap(text)
	} else {
		row, q.wide, err = s.sql(how, text)
	}
	if err != nil {
		return q, err
	}
	q.table, q.key = s.result.Lookup(how, row), key
	return q, nil
}

// marked is a query with marks in the place of its variables, and the key that these are parts of.
// apart: what is quoted together is taken apart, as $local_part@$domain beside @$domain has to be.
func (s scope) marked(t expansion.Text, apart bool) (text string, key migrate.Expression, err error) {
	parts := make([]migrate.Expression, len(t))
	var values []string
	byText := map[string]migrate.Expression{}
	for i, n := range t {
		if n.Kind == expansion.Operator && strings.HasPrefix(n.Name, "quote_") { // a parameter needs no quoting
			parts[i], err = s.text(n.Arguments[0])
		} else {
			parts[i], err = s.node(n)
		}
		if err != nil {
			return "", key, err
		}
		if _, known := parts[i].Constant(); !known && !slices.Contains(values, parts[i].Text) {
			values, byText[parts[i].Text] = append(values, parts[i].Text), parts[i]
		}
	}
	marks := map[string]string{}
	at := slices.IndexFunc(values, func(v string) bool { return strings.HasSuffix(strings.TrimSuffix(v, ".lowerAscii()"), ".domain") })
	switch {
	case len(values) > 1 && !apart:
		var flat expansion.Text
		for _, n := range t {
			if n.Kind == expansion.Operator && strings.HasPrefix(n.Name, "quote_") {
				flat = append(flat, n.Arguments[0]...)
			} else {
				flat = append(flat, n)
			}
		}
		return s.marked(flat, true)
	case len(values) == 1:
		key, marks[values[0]] = byText[values[0]], migrate.MarkKey
	case len(values) == 2 && at >= 0:
		marks[values[1-at]], marks[values[at]] = migrate.MarkLocal, migrate.MarkDomain
		key = migrate.Join(whole([]migrate.Expression{byText[values[1-at]], migrate.Text("@"), byText[values[at]]})...)
	default:
		return "", key, errors.New("the query cannot be converted because it must use either one variable, or a local part and a domain")
	}
	var b strings.Builder
	for _, part := range parts {
		constant, _ := part.Constant()
		b.WriteString(constant + marks[part.Text])
	}
	return strings.TrimSpace(b.String()), key, nil
}

// sql are the settings of a lookup that asks a database.
func (s scope) sql(how, query string) (row migrate.Row, wide bool, err error) {
	d := migrate.Database{Driver: strings.Replace(how, "pgsql", "postgres", 1)}
	option := how + "_servers"
	if how == "sqlite" {
		option = "sqlite_dbfile"
	}
	o, _ := settings.Get(s.file.Main, option)
	m := server.FindStringSubmatch(append(split(o.Value, ':'), "")[0])
	switch {
	case how == "sqlite" && strings.HasPrefix(query, "/"):
		d.Name, query = cutField(query)
	case how == "sqlite" && o.Value != "":
		d.Name = o.Value
	case m == nil:
		return nil, false, fmt.Errorf("%s does not specify a database", option)
	default:
		d.Host, d.Name, d.User, d.Password = cmp.Or(m[2], m[1], "localhost"), m[3], m[4], m[5]
		if how == "pgsql" { // its driver wants the socket's folder
			d.Host, _, _ = strings.Cut(d.Host, "/.s.PGSQL")
		}
	}
	bare := query
	for innermost.MatchString(bare) {
		bare = innermost.ReplaceAllString(bare, " ")
	}
	columns := selected.FindStringSubmatch(bare)
	if columns == nil {
		return nil, false, errors.New("only SELECT queries can be converted")
	}
	if row, err = d.Query(query); err == nil {
		s.took(o, "the generated lookups query only the first of these databases")
	}
	return row, strings.ContainsAny(columns[1], ",*"), err
}

// ldap are the settings of a lookup that asks a directory.
func (s scope) ldap(query string) (row migrate.Row, wide bool, err error) {
	m := ldapQuery.FindStringSubmatch(query)
	if m == nil || strings.ContainsAny(m[1]+m[3], migrate.MarkKey+migrate.MarkLocal+migrate.MarkDomain) {
		return nil, false, errors.New("the LDAP query must be a URL with attributes, a scope and a filter, and its server and credentials must be constant")
	}
	base, err := url.PathUnescape(m[4])
	filter, err2 := url.PathUnescape(m[7])
	if err = cmp.Or(err, err2); err != nil {
		return nil, false, fmt.Errorf("invalid LDAP URL: %w", err)
	}
	filter = strings.NewReplacer("%", "%%", migrate.MarkKey, "%s", migrate.MarkLocal, "%u", migrate.MarkDomain, "%d").Replace(filter)
	search := migrate.Search{Base: base, Attributes: split(m[5], ','), Scope: cmp.Or(m[6], "base"), Filter: filter}
	hosts := []string{m[3]}
	if o, ok := settings.Get(s.file.Main, "ldap_default_servers"); ok && m[3] == "" {
		hosts = split(o.Value, ':')
		s.took(o, "the generated lookups query these servers")
	}
	for _, host := range hosts {
		search.Servers = append(search.Servers, m[2]+"://"+cmp.Or(host, "localhost"))
	}
	if o, ok := settings.Get(s.file.Main, "ldap_start_tls"); ok && isTrue(o.Value) {
		search.StartTLS = m[2] == "ldap"
		s.took(o, "lookups[].ldap.starttls")
	}
	for _, setting := range ldapSetting.FindAllStringSubmatch(m[1], -1) {
		switch strings.ToLower(setting[1]) {
		case "user":
			search.BindDN = setting[2] + setting[3]
		case "pass":
			search.Password = setting[2] + setting[3]
		}
	}
	row, err = search.Settings()
	return row, len(search.Attributes) > 1, err
}
