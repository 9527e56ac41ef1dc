package config

import (
	"fmt"
	"net/url"
	"os"
	"strconv"
	"strings"

	"quorumta/config/schema"
	"quorumta/config/strict"
	"quorumta/config/value"
)

// Lookup configures a lookup table. Exactly one of SQL, LDAP, File, Folder and Pairs is set.
type Lookup struct {
	Name        string         `yaml:"name" type:"name" required:"true" show:"shown" preview:"irrelevant" doc:"Name of the table, used as ~lookups.NAME~ in expressions and in ~routers[].redirect.lookups~"`
	SQL         *SQLLookup     `yaml:"sql" doc:"Looks up keys in an SQL database"`
	LDAP        *LDAPLookup    `yaml:"ldap" doc:"Looks up keys in an LDAP directory"`
	File        string         `yaml:"file" path:"file table per_domain" optional_if:"optional" preview:"evaluated" doc:"Text file with one entry per line. If the path contains ~${domain}~, each domain has its own file"`
	Form        string         `yaml:"form" choices:"nets patterns" unset:"keys and values" preview:"evaluated" doc:"Format of the file: ~nets~ for CIDR networks, as in cidr_table(5), or ~patterns~ for regular expressions, as in regexp_table(5)"`
	Tag         string         `yaml:"tag" show:"shown" preview:"evaluated" doc:"Key prefix that selects the entries to use, such as ~\"From:\"~ in a Sendmail access database"`
	Subdomains  bool           `yaml:"subdomains" preview:"evaluated" doc:"Makes an entry for a domain also match its subdomains"`
	Find        []string       `yaml:"find" type:"list of keywords" unset:"see [Tables](tables.md)" show:"shown" preview:"evaluated" doc:"Forms of the key that ~find()~ tries, in order. Choose from ~address~, ~plain~, ~local~, ~\"@domain\"~, ~domain~, ~.domain~, ~.parents~, ~parents~, ~\"local@\"~ and ~\"*\"~"`
	Optional    bool           `yaml:"optional" doc:"Lets the node start while the file is missing. Mail that needs the table is deferred until the file exists"`
	Dir         string         `yaml:"folder" path:"directory" preview:"evaluated" doc:"Directory used as a table: each file's relative path is a key, and its first line is the value"`
	Pairs       *string        `yaml:"pairs" preview:"evaluated" doc:"Inline table of space-separated pairs, such as ~a.example=mail.a.example b.example=mail.b.example~"`
	Timeout     value.Duration `yaml:"timeout" default:"5s" max:"1m" zero:"unset" doc:"Timeout for one SQL or LDAP query" hint:"use a shorter timeout, because slow lookups hold up other mail"`
	CacheTTL    value.Duration `yaml:"cache_ttl" legacy:"keep" default:"1m" zero:"unset" doc:"How long the result of an SQL or LDAP query is cached"`
	NegativeTTL value.Duration `yaml:"negative_ttl" legacy:"keep_missing" default:"1s" zero:"unset" doc:"How long a \"not found\" result of an SQL or LDAP query is cached"`
	Connections int            `yaml:"connections" default:"4" min:"1" zero:"unset" doc:"Maximum number of concurrent connections from each node to each SQL or LDAP server"`
}

// lookupKeyForms are the valid values of Lookup.Find. Package table implements them.
var lookupKeyForms = []string{"address", "plain", "local", "@domain", "domain", ".domain", ".parents", "parents", "local@", "*"}

// SQLLookup configures a lookup that runs an SQLLookup query.
type SQLLookup struct {
	Driver  string   `yaml:"driver" choices:"postgres mysql sqlite" required:"true" doc:"Database type. Use ~mysql~ for MariaDB"`
	DSN     string   `yaml:"dsn" type:"string" unset:"required unless ~dsn_file~ is set" path:"file" secret:"dsn" doc:"Database connection string"`
	DSNFile string   `yaml:"dsn_file" unset:"required unless ~dsn~ is set" path:"file secret" doc:"File that contains the database connection string. It must have mode 0600"`
	Query   string   `yaml:"query" required:"true" doc:"SQL query whose first column is the result. The key is passed as the parameter ~$1~ (PostgreSQL) or ~?~ (MySQL, SQLite)" hint:"for example: select goto from alias where address = $1 (use ? instead of $1 for mysql and sqlite)"`
	Args    []string `yaml:"args" type:"list of keywords" choices:"key local domain" default:"[key]" zero:"unset" doc:"Value of each query parameter, in order: ~key~ (the whole key), ~local~ (its local part) or ~domain~ (its domain)"`
}

// LDAPLookup configures a lookup that runs an LDAPLookup search.
type LDAPLookup struct {
	Servers         []string `yaml:"servers" type:"list of URLs" required:"true" show:"url" doc:"LDAP servers (~ldap://~, ~ldaps://~ or ~ldapi://~), tried in order" hint:"for example: servers: [ldaps://ldap.corp.example]"`
	StartTLS        bool     `yaml:"starttls" unset:"~true~ if ~ca~ is set, otherwise ~false~" doc:"Uses STARTTLS on ~ldap://~ connections"`
	CA              string   `yaml:"ca" unset:"system CAs" path:"file" doc:"CA certificates used to verify the LDAP servers"`
	BindDN          string   `yaml:"bind_dn" unset:"anonymous bind" doc:"DN to bind as for searches"`
	PasswordFile    string   `yaml:"password_file" unset:"required with ~bind_dn~" path:"file secret" doc:"File that contains the password for ~bind_dn~. It must have mode 0600"`
	Base            string   `yaml:"base" unset:"the directory root" show:"shown" doc:"Base DN of the search"`
	Scope           string   `yaml:"scope" choices:"sub one base" default:"sub" zero:"unset" doc:"Scope of the LDAP search"`
	Filter          string   `yaml:"filter" required:"true" show:"shown" doc:"Search filter: ~%s~ is the lookup key, ~%u~ its local part and ~%d~ its domain"`
	Attributes      []string `yaml:"attributes" required:"true" show:"shown" doc:"Attributes whose values form the result. For ~proxyAddresses~ and ~targetAddress~, a ~redirect~ router uses each entry's primary SMTP address, and expressions get the values unchanged" hint:"list the attributes to return, as in attributes: [mailForwardingAddress]"`
	IgnoreReferrals bool     `yaml:"ignore_referrals" doc:"Treats a search that returns only referrals as \"not found\". By default, such a search defers the mail. Referrals are never followed"`
}

// ResolvePaths makes the file paths absolute, relative to dir.
func (l *Lookup) ResolvePaths(dir string) { schema.ResolvePaths(l, dir) }

// IsPath tells package schema that a connection string is a path only for SQLite.
func (s *SQLLookup) IsPath(key, value string) bool {
	return key != "dsn" || (s.Driver == "sqlite" && !strings.HasPrefix(value, "file:"))
}

// Check validates the lookup and reports errors to c.
func (l *Lookup) Check(c sectionChecker) {
	kindCount := 0
	for _, isSet := range []bool{l.SQL != nil, l.LDAP != nil, l.File != "", l.Dir != "", l.Pairs != nil} {
		if isSet {
			kindCount++
		}
	}
	switch {
	case kindCount != 1:
		c.AddError("", "a lookup requires exactly one of \"file\", \"folder\", \"pairs\", \"sql\" and \"ldap\"",
			"for example: file: PATH, or sql: {driver: postgres, dsn_file: …, query: …}")
	case l.IsLocal():
		l.checkTable(c)
	case l.File+l.Form+l.Tag != "" || l.Subdomains:
		c.AddError("", "\"form\", \"tag\" and \"subdomains\" do not apply to sql and ldap lookups", "")
	case l.SQL != nil:
		l.SQL.check(c)
	default:
		l.LDAP.check(c)
	}
	for i, form := range l.Find {
		c.CheckChoice(fmt.Sprintf("find[%d]", i), form, lookupKeyForms...)
	}
	if len(l.Find) > 0 && (l.Form != "" || l.Dir != "" || l.Subdomains) {
		c.AddError("find", "\"find\" cannot be combined with \"form\", \"folder\" or \"subdomains\"",
			"remove \"find\" or the conflicting key (to match subdomains, add \"parents\" to \"find\")")
	}
}

// check validates the settings of an SQL lookup.
func (s *SQLLookup) check(c sectionChecker) {
	if (s.DSN == "") == (s.DSNFile == "") {
		c.AddError("sql", "\"sql\" requires exactly one of \"dsn\" and \"dsn_file\"", "use dsn_file if the connection string contains a password")
	}
	checkSectionSecretFile(c, "sql.dsn_file", s.DSNFile)
	if strings.Contains(s.Query, "%s") || strings.Contains(s.Query, "%u") {
		c.AddError("sql.query", "the query must use SQL parameters instead of %s or %u",
			"write $1 (postgres) or ? (mysql, sqlite) without quotes, and use args: [local, domain] to pass parts of the key")
	}
}

// check validates the settings of an LDAP lookup.
func (l *LDAPLookup) check(c sectionChecker) {
	for i, s := range l.Servers {
		scheme, ok := ldapScheme(s)
		if !ok {
			c.AddError("ldap.servers["+strconv.Itoa(i)+"]",
				strconv.Quote(s)+" is not a valid LDAP URL", "use ldap://HOST, ldaps://HOST:636 or, for a Unix socket, ldapi://%2Frun%2Fslapd%2Fldapi")
			continue
		}
		if l.StartTLS && scheme != "ldap" {
			c.AddError("ldap.starttls", "\"starttls\" applies only to ldap:// servers", "")
		}
	}
	if (l.BindDN == "") != (l.PasswordFile == "") {
		c.AddError("ldap", "bind_dn and password_file must be set together", "")
	}
	checkSectionSecretFile(c, "ldap.password_file", l.PasswordFile)
	if l.CA != "" {
		if _, err := os.Stat(l.CA); err != nil {
			c.AddError("ldap.ca", "cannot read "+l.CA, strict.PathHint(err))
		}
	}
	if !strings.Contains(l.Filter, "%") {
		c.AddError("ldap.filter", "the LDAP filter has no placeholder for the lookup key",
			`use %s (the whole key), %u (its local part) or %d (its domain), as in filter: "(mail=%s)"`)
	}
}

// ldapScheme returns the scheme of an LDAP URL and whether the URL is valid. An ldapi URL is parsed
// separately, because its host is a path with escaped slashes.
func ldapScheme(server string) (scheme string, ok bool) {
	if path, found := strings.CutPrefix(server, "ldapi://"); found {
		_, err := url.PathUnescape(path)
		return "ldapi", err == nil
	}
	u, err := url.Parse(server)
	if err != nil {
		return "", false
	}
	return u.Scheme, (u.Scheme == "ldap" || u.Scheme == "ldaps") && u.Hostname() != ""
}
