// Package lookups defines and validates the lookups, nets and lists sections of the configuration.
package lookups

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/config/value"
	"quorumta/internal/system/textfile"
)

// Lookup configures a lookup table. Exactly one of SQL, LDAP, File, Folder and Pairs is set.
type Lookup struct {
	Name string `yaml:"name"`
	SQL  *SQL   `yaml:"sql"`
	LDAP *LDAP  `yaml:"ldap"`
	// File has one entry per line. If the path contains ${domain}, each domain has its own file.
	File string `yaml:"file"`
	// Form is the file format: nets, patterns, or "" for keys and values.
	Form string `yaml:"form"`
	// Tag is a key prefix that selects the entries to use; "" selects all.
	Tag string `yaml:"tag"`
	// Subdomains makes an entry for a domain also match its subdomains.
	Subdomains bool `yaml:"subdomains"`
	// Find lists the forms of the key to try, from Forms; nil selects the default.
	Find []string `yaml:"find"`
	// Optional allows the file to be missing. Mail that needs it is deferred until it exists.
	Optional bool `yaml:"optional"`
	// Dir is a directory in which each file's relative path is a key and its first line is the value.
	Dir string `yaml:"folder"`
	// Pairs is an inline table, written as "a.example=mail.a.example b.example=…". It may be empty, for
	// example if it comes from an environment variable.
	Pairs *string `yaml:"pairs"`
	// Timeout limits one query; 0 means 5 s.
	Timeout value.Duration `yaml:"timeout"`
	// CacheTTL is how long a result is cached, and NegativeTTL how long "not found" is. 0 selects the default.
	CacheTTL    value.Duration `yaml:"cache_ttl"`
	NegativeTTL value.Duration `yaml:"negative_ttl"`
	// Connections is the maximum number of concurrent connections; 0 means 4.
	Connections int `yaml:"connections"`
}

// Forms are the valid values of Lookup.Find. Package table implements them.
var Forms = []string{"address", "plain", "local", "@domain", "domain", ".domain", ".parents", "parents", "local@", "*"}

// SQL configures a lookup that runs an SQL query.
type SQL struct {
	// Driver is postgres, mysql or sqlite.
	Driver string `yaml:"driver"`
	// DSN is the connection string. Alternatively, DSNFile contains it.
	DSN     string `yaml:"dsn"`
	DSNFile string `yaml:"dsn_file"`
	Query   string `yaml:"query"`
	// Args are key, local or domain, one for each parameter of the query.
	Args []string `yaml:"args"`
}

// LDAP configures a lookup that runs an LDAP search.
type LDAP struct {
	Servers  []string `yaml:"servers"`
	StartTLS bool     `yaml:"starttls"`
	// CA is a file of CA certificates to trust instead of the system's.
	CA           string   `yaml:"ca"`
	BindDN       string   `yaml:"bind_dn"`
	PasswordFile string   `yaml:"password_file"`
	Base         string   `yaml:"base"`
	Scope        string   `yaml:"scope"`
	Filter       string   `yaml:"filter"`
	Attributes   []string `yaml:"attributes"`
	// IgnoreReferrals treats a search that returns only referrals as "not found".
	IgnoreReferrals bool `yaml:"ignore_referrals"`
}

// Checker collects validation errors. Only one goroutine uses it.
type Checker interface {
	// AddError records an error at a key path.
	AddError(path, message, hint string)
	// Choice checks that a value is one of those that are allowed.
	Choice(path, value string, allowed ...string)
}

// Resolve makes the file paths absolute, relative to dir.
func (l *Lookup) Resolve(dir string) {
	paths := []*string{&l.File, &l.Dir}
	if l.SQL != nil {
		paths = append(paths, &l.SQL.DSNFile)
		if l.SQL.Driver == "sqlite" && !strings.HasPrefix(l.SQL.DSN, "file:") {
			paths = append(paths, &l.SQL.DSN)
		}
	}
	if l.LDAP != nil {
		paths = append(paths, &l.LDAP.CA, &l.LDAP.PasswordFile)
	}
	for _, p := range paths {
		if *p != "" && !filepath.IsAbs(*p) {
			*p = filepath.Join(dir, *p)
		}
	}
}

// Check validates the lookup and reports errors to c.
func (l *Lookup) Check(c Checker) {
	kinds := 0
	for _, is := range []bool{l.SQL != nil, l.LDAP != nil, l.File != "", l.Dir != "", l.Pairs != nil} {
		if is {
			kinds++
		}
	}
	switch {
	case kinds != 1:
		c.AddError("", "a lookup requires exactly one of \"file\", \"folder\", \"pairs\", \"sql\" and \"ldap\"", "for example: file: PATH, or sql: {driver: postgres, dsn_file: …, query: …}")
	case l.Local():
		l.checkTable(c)
	case l.File+l.Form+l.Tag != "" || l.Subdomains:
		c.AddError("", "\"form\", \"tag\" and \"subdomains\" do not apply to sql and ldap lookups", "")
	case l.SQL != nil:
		l.SQL.check(c)
	default:
		l.LDAP.check(c)
	}
	for i, form := range l.Find {
		c.Choice(fmt.Sprintf("find[%d]", i), form, Forms...)
	}
	if len(l.Find) > 0 && (l.Form != "" || l.Dir != "" || l.Subdomains) {
		c.AddError("find", "\"find\" cannot be combined with \"form\", \"folder\" or \"subdomains\"", "remove \"find\" or the conflicting key (to match subdomains, add \"parents\" to \"find\")")
	}
	if time.Duration(l.Timeout) > time.Minute {
		c.AddError("timeout", "\"timeout\" must be at most 1m", "use a shorter timeout, because slow lookups hold up other mail")
	}
	if l.Connections < 0 {
		c.AddError("connections", "\"connections\" must be at least 1", "")
	}
}

// check validates the settings of an SQL lookup.
func (s *SQL) check(c Checker) {
	c.Choice("sql.driver", s.Driver, "postgres", "mysql", "sqlite")
	if (s.DSN == "") == (s.DSNFile == "") {
		c.AddError("sql", "\"sql\" requires exactly one of \"dsn\" and \"dsn_file\"", "use dsn_file if the connection string contains a password")
	}
	checkSecretFile(c, "sql.dsn_file", s.DSNFile)
	if s.Query == "" {
		c.AddError("sql.query", "the key \"query\" is missing", "for example: select goto from alias where address = $1 (use ? instead of $1 for mysql and sqlite)")
	}
	if strings.Contains(s.Query, "%s") || strings.Contains(s.Query, "%u") {
		c.AddError("sql.query", "the query must use SQL parameters instead of %s or %u", "write $1 (postgres) or ? (mysql, sqlite) without quotes, and use args: [local, domain] to pass parts of the key")
	}
	for i, name := range s.Args {
		c.Choice("sql.args["+strconv.Itoa(i)+"]", name, "key", "local", "domain")
	}
}

// check validates the settings of an LDAP lookup.
func (l *LDAP) check(c Checker) {
	if len(l.Servers) == 0 {
		c.AddError("ldap.servers", "the key \"servers\" is missing", "for example: servers: [ldaps://ldap.corp.example]")
	}
	for i, s := range l.Servers {
		scheme, ok := ldapScheme(s)
		if !ok {
			c.AddError("ldap.servers["+strconv.Itoa(i)+"]", strconv.Quote(s)+" is not a valid LDAP URL", "use ldap://HOST, ldaps://HOST:636 or, for a Unix socket, ldapi://%2Frun%2Fslapd%2Fldapi")
			continue
		}
		if l.StartTLS && scheme != "ldap" {
			c.AddError("ldap.starttls", "\"starttls\" applies only to ldap:// servers", "")
		}
	}
	if (l.BindDN == "") != (l.PasswordFile == "") {
		c.AddError("ldap", "bind_dn and password_file must be set together", "")
	}
	checkSecretFile(c, "ldap.password_file", l.PasswordFile)
	if l.CA != "" {
		if _, err := os.Stat(l.CA); err != nil {
			c.AddError("ldap.ca", "cannot read "+l.CA, "check that the path exists (relative paths start at the main configuration file's directory)")
		}
	}
	c.Choice("ldap.scope", l.Scope, "", "base", "one", "sub")
	if !strings.Contains(l.Filter, "%") {
		c.AddError("ldap.filter", "the LDAP filter has no placeholder for the lookup key", `use %s (the whole key), %u (its local part) or %d (its domain), as in filter: "(mail=%s)"`)
	}
	if len(l.Attributes) == 0 {
		c.AddError("ldap.attributes", "the key \"attributes\" is missing", "list the attributes to return, as in attributes: [mailForwardingAddress]")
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

// checkSecretFile verifies that a file, if one is named, exists and is private.
func checkSecretFile(c Checker, path, name string) {
	if name == "" {
		return
	}
	info, err := os.Stat(name)
	switch {
	case err != nil:
		c.AddError(path, "cannot read "+name, "check that the path exists (relative paths start at the main configuration file's directory)")
	case textfile.IsExposed(info):
		c.AddError(path, fmt.Sprintf("%s is accessible to other users (mode %o)", name, info.Mode().Perm()), "restrict it with chmod 600")
	}
}
