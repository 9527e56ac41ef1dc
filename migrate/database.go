package migrate

import (
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"unicode"
)

// Placeholders for the lookup key, its local part and its domain in a query.
const (
	PlaceholderKey    = "\x01"
	PlaceholderLocal  = "\x02"
	PlaceholderDomain = "\x03"
)

// placeholderArgs maps each placeholder to its name in lookups[].sql.args.
var placeholderArgs = map[rune]string{1: "key", 2: "local", 3: "domain"}

// Database holds the connection settings of an SQL database that contains lookup tables.
type Database struct {
	// Driver is mysql, postgres or sqlite. Host is a host name with an optional port, or a socket path. Name
	// is the database name, or the file name for sqlite.
	Driver, Host, Name, User, Password string
}

// Query returns the settings of a lookup that runs query. Placeholders must appear inside quotes, and become
// bind parameters.
func (d Database) Query(query string) (Mapping, error) {
	var b strings.Builder
	var args []string
	for {
		at := strings.IndexAny(query, `'"`+PlaceholderKey+PlaceholderLocal+PlaceholderDomain)
		if at < 0 {
			break
		}
		text, rest, closed := strings.Cut(query[at+1:], query[at:at+1])
		if placeholderArgs[rune(query[at])] != "" || !closed {
			return nil, errors.New("the SQL query has an unquoted placeholder or an unclosed quote")
		}
		b.WriteString(query[:at] + d.parameterize(query[at:at+1], text, &args))
		query = rest
		if rest != "" && unicode.IsLetter(rune(rest[0])) { // unlike a closing quote, a parameter needs a space after it
			b.WriteByte(' ')
		}
	}
	if len(args) == 0 {
		return nil, errors.New("the SQL query does not use the lookup key")
	}
	query = strings.TrimSpace(b.String() + query)
	return Mapping{}.With("sql", Mapping{}.With("driver", d.Driver).With("dsn", d.dsn()).With("query", query).With("args", args)), nil
}

// parameterize returns an SQL expression for the string literal text with its placeholders replaced by bind
// parameters, whose names it appends to args.
func (d Database) parameterize(quote, text string, args *[]string) string {
	var parts []string
	for text != "" {
		at := strings.IndexAny(text, PlaceholderKey+PlaceholderLocal+PlaceholderDomain)
		if at != 0 {
			if at < 0 {
				at = len(text)
			}
			parts = append(parts, quote+text[:at]+quote)
			text = text[at:]
			continue
		}
		*args = append(*args, placeholderArgs[rune(text[0])])
		parameter := "?"
		if d.Driver == "postgres" {
			parameter = "$" + strconv.Itoa(len(*args))
		}
		parts = append(parts, parameter)
		text = text[1:]
	}
	switch {
	case len(parts) == 0:
		return quote + quote
	case len(parts) == 1:
		return parts[0]
	case d.Driver == "mysql":
		return "CONCAT(" + strings.Join(parts, ", ") + ")"
	}
	return "(" + strings.Join(parts, " || ") + ")"
}

// dsn returns the data source name in the syntax of the driver.
func (d Database) dsn() string {
	isSocket := strings.HasPrefix(d.Host, "/")
	switch d.Driver {
	case "sqlite":
		return d.Name
	case "postgres":
		dbURL := url.URL{Scheme: "postgres", User: url.UserPassword(d.User, d.Password), Host: d.Host, Path: "/" + d.Name}
		if isSocket {
			dbURL.Host = ""
			dbURL.RawQuery = url.Values{"host": {d.Host}}.Encode()
		}
		return dbURL.String()
	}
	address := "tcp(" + d.Host + ")"
	if isSocket {
		address = "unix(" + d.Host + ")"
	} else if d.Host == "localhost" { // the MySQL client library treats localhost as the Unix socket
		address = "unix(/run/mysqld/mysqld.sock)"
	}
	return d.User + ":" + d.Password + "@" + address + "/" + d.Name
}

// LDAPSearch describes an LDAP search. In Filter, %s, %u and %d stand for the key, its local part and its domain.
type LDAPSearch struct {
	Servers, Attributes                   []string
	BindDN, Password, Base, Scope, Filter string
	StartTLS                              bool
}

// Settings returns the settings of a lookup that performs the search.
func (s LDAPSearch) Settings() (Mapping, error) {
	switch {
	case strings.ContainsAny(s.Base, "%"+PlaceholderKey+PlaceholderLocal+PlaceholderDomain):
		return nil, errors.New("an LDAP search base that depends on the lookup key cannot be converted")
	case !strings.Contains(s.Filter, "%") || len(s.Attributes) == 0:
		return nil, errors.New("the LDAP search must use the lookup key in its filter and name a result attribute")
	}
	if !strings.HasPrefix(s.Filter, "(") {
		s.Filter = "(" + s.Filter + ")"
	}
	row := Mapping{}.With("servers", s.Servers).With("starttls", s.StartTLS)
	if s.BindDN != "" && s.Password != "" {
		row = row.With("bind_dn", s.BindDN).With("password", s.Password)
	}
	return Mapping{}.With("ldap", row.With("base", s.Base).With("scope", s.Scope).With("filter", s.Filter).With("attributes", s.Attributes)), nil
}

// ExtractLDAPPasswords replaces each LDAP bind password in the lookups with a password_file setting, since
// LDAP lookups read passwords from files. It returns the passwords by file path, for the caller to write. Each
// path starts with prefix.
func (r *Result) ExtractLDAPPasswords(prefix string) map[string]string {
	files := map[string]string{}
	for _, lookup := range r.Lookups {
		search, _ := lookup.Get("ldap").(Mapping)
		for i, k := range search {
			if password, ok := k.Value.(string); ok && k.Name == "password" {
				path := fmt.Sprintf("%s.%s.password", prefix, lookup.Get("name"))
				files[path] = password
				search[i] = Key{"password_file", path}
				r.AddEntry(ReportEntry{
					File: path, Option: "password", Outcome: Partial, Reason: "the LDAP bind password was written to this file; copy it to every node",
				})
			}
		}
	}
	return files
}
