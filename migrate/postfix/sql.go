package postfix

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// drivers maps Postfix SQL table types to lookup drivers.
var drivers = map[string]string{"mysql": "mysql", "pgsql": "postgres", "sqlite": "sqlite"}

// unsupportedPlaceholder matches query placeholders that lookups do not support, such as %1.
var unsupportedPlaceholder = lazyregexp.New(`%[^sud]`)

// databaseTable converts the SQL or LDAP table whose configuration file is at path.
func (c *sourceReader) databaseTable(kind, path string) (table, error) {
	file, err := readMain(c.resolveQueuePath(path), "")
	if err != nil { // do not wrap: the error might quote a password
		return nil, fmt.Errorf("cannot read or parse the table configuration %s:%s", kind, path)
	}
	get := func(name string) string { return file.settings[name].text }
	row, err := databaseSettings(kind, get)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	t := c.lookupTable(strings.TrimSuffix(filepath.Base(path), filepath.Ext(path)), row)
	t, err = c.restrictToDomains(t, get("domain"))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	format := cmp.Or(get("result_format"), get("result_filter"), "%s")
	if format == "%s" {
		return t, nil
	}
	if strings.ContainsAny(strings.ReplaceAll(format, "%s", ""), "%$") {
		return nil, fmt.Errorf("%s: only %%s is supported in result_format", path)
	}
	return func(k lookupKey, otherwise migrate.Expression) migrate.Expression {
		found := t(k, emptyString())
		return migrate.Conditional(isFound(found),
			found.Call("replaceMatches", migrate.Text("[^,]+"), migrate.Text(strings.ReplaceAll(format, "%s", "$0"))), otherwise)
	}, nil
}

// restrictToDomains wraps t so that it is searched only for full addresses in the listed domains. An empty
// list leaves t unchanged.
func (c *sourceReader) restrictToDomains(t table, domains string) (table, error) {
	all, err := c.parseLists(domains)
	if err != nil || len(all) == 0 {
		return t, err
	}
	return func(k lookupKey, otherwise migrate.Expression) migrate.Expression {
		k.domain = ""
		k.forms = slices.DeleteFunc(slices.Clone(k.forms), func(form string) bool { return form != "address" && form != "plain" })
		if !k.exact && len(k.forms) == 0 {
			return otherwise
		}
		domain := k.text.Call("lowerAscii").Call("replaceMatches", migrate.Text("^.+@|^.*$"), emptyString())
		is := firstMatch(all, func(l listRun) migrate.Expression { return c.domainInList(l, "table_domains", domain.Text, "") })
		return migrate.Conditional(is, t(k, otherwise), otherwise)
	}, nil
}

// databaseSettings converts a mysql_table(5), pgsql_table(5), sqlite_table(5) or ldap_table(5) configuration
// to lookup settings.
func databaseSettings(kind string, get func(string) string) (migrate.Mapping, error) {
	for _, name := range []string{"special_result_attribute", "terminal_result_attribute", "leaf_result_attribute", "option_file"} {
		if get(name) != "" {
			return nil, fmt.Errorf("the table setting %s has no equivalent in quorumta", name)
		}
	}
	query := cmp.Or(get("query"), get("query_filter"))
	if query == "" && get("table") != "" { // the obsolete query interface
		query = "SELECT " + get("select_field") + " FROM " + get("table") + " WHERE " + get("where_field") + " = '%s' " + get("additional_conditions")
	}
	if unsupportedPlaceholder.MatchString(strings.ReplaceAll(query, "%%", "")) {
		return nil, errors.New("only the placeholders %s, %u and %d are supported in a query")
	}
	if kind == "ldap" {
		return ldapSearch(get, cmp.Or(query, "(mailacceptinggeneralid=%s)")).Settings()
	}
	host := append(splitList(get("hosts")), "localhost")[0]
	d := migrate.Database{
		Driver: drivers[kind], Host: strings.TrimPrefix(strings.TrimPrefix(host, "inet:"), "unix:"),
		Name: cmp.Or(get("dbpath"), get("dbname")), User: get("user"), Password: get("password"),
	}
	return d.Query(strings.NewReplacer("%%", "%", "%s", migrate.PlaceholderKey, "%u", migrate.PlaceholderLocal, "%d", migrate.PlaceholderDomain).Replace(query))
}

// ldapSearch builds an LDAP search from an ldap_table(5) configuration.
func ldapSearch(get func(string) string, filter string) migrate.LDAPSearch {
	s := migrate.LDAPSearch{
		Base: get("search_base"), Scope: get("scope"), Filter: filter, StartTLS: get("start_tls") == "yes",
		Attributes: splitList(cmp.Or(get("result_attribute"), "maildrop")),
	}
	if get("bind") != "no" && get("bind") != "none" {
		s.BindDN = get("bind_dn")
		s.Password = get("bind_pw")
	}
	for _, host := range splitList(cmp.Or(get("server_host"), "localhost")) {
		if !strings.Contains(host, ":") && get("server_port") != "" {
			host += ":" + get("server_port")
		}
		if !strings.Contains(host, "://") {
			host = "ldap://" + host
		}
		s.Servers = append(s.Servers, host)
	}
	return s
}
