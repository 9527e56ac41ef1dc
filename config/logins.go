package config

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"quorumta/config/value"
)

// checkListenerLogins verifies that the authentication backends named by a listener are defined.
func (c *checker) checkListenerLogins(path string, l *value.Listener) {
	var known []string
	for _, login := range c.file.Logins {
		known = append(known, login.Name)
	}
	for i, name := range l.Logins {
		if slices.Contains(known, name) {
			continue
		}
		if known == nil {
			c.errorAt(path+".logins["+strconv.Itoa(i)+"]", "unknown authentication backend "+name, "define it in the top-level logins section")
		} else {
			c.errorAt(path+".logins["+strconv.Itoa(i)+"]", "unknown authentication backend "+name, suggest(name, known))
		}
	}
}

// LoginDNLookup returns the LDAP lookup that finds a user's DN.
func LoginDNLookup(d value.LoginLDAP) Lookup {
	if d.DN != "" {
		d.Filter = "(objectClass=%s)" // never used, because the DN comes from a template
	}
	return Lookup{Connections: maxLDAPBinds, LDAP: &LDAPLookup{
		Servers: d.Servers, StartTLS: d.StartTLS, CA: d.CA, BindDN: d.BindDN, PasswordFile: d.PasswordFile,
		Base: d.Base, Scope: d.Scope, Filter: d.Filter, Attributes: []string{"dn"},
	}}
}

// maxLDAPBinds is the maximum number of concurrent authentications against one LDAP directory.
const maxLDAPBinds = 16

// checkLogins validates the authentication backends.
func (c *checker) checkLogins() {
	names := map[string]bool{}
	for i, l := range c.file.Logins {
		path := "logins[" + strconv.Itoa(i) + "]"
		c.checkUniqueName(path, l.Name, names)
		c.checkLoginBackend(path, l)
		if l.Senders != "" && c.file.env != nil {
			_, err := c.file.env.AddressText(l.Senders)
			c.reportCompileError(path+".senders", err)
		}
	}
}

// checkLoginBackend verifies that a login has exactly one kind of backend, and validates its settings.
func (c *checker) checkLoginBackend(path string, l value.Login) {
	backendCount := 0
	for _, isSet := range []bool{l.Password != "", l.Dovecot != nil, l.LDAP != nil, l.Saslauthd != "", l.Command != nil, l.Certificate} {
		if isSet {
			backendCount++
		}
	}
	if backendCount != 1 {
		c.errorAt(path, "an authentication backend requires exactly one of \"password\", \"dovecot\", \"ldap\", \"saslauthd\", \"command\" and \"certificate\"",
			"for example: password: lookups.NAME.get(login), or dovecot: /run/dovecot/auth-client")
		return
	}
	if l.Plain && l.Password == "" {
		c.errorAt(path+".plain", "\"plain\" applies only to backends that use \"password\"", "remove this key")
	}
	switch {
	case l.Password != "" && c.file.env != nil:
		_, err := c.file.env.LoginText(l.Password)
		c.reportCompileError(path+".password", err)
	case l.Dovecot != nil:
		c.checkServiceSockets(path+".dovecot", l.Dovecot)
	case l.LDAP != nil:
		directory := LoginDNLookup(*l.LDAP)
		directory.Check(sectionChecker{c, path})
		c.checkDNTemplate(path+".ldap.dn", *l.LDAP)
	case l.Saslauthd != "":
		c.checkServiceSockets(path+".saslauthd", []string{l.Saslauthd})
	case l.Certificate && c.file.TLS.Clients == "":
		c.errorAt(path+".certificate", "certificate authentication requires tls.clients",
			"set it to a PEM file with the CA that signs your client certificates")
	case l.Command != nil && (len(l.Command) == 0 || !filepath.IsAbs(l.Command[0])):
		c.errorAt(path+".command", "\"command\" must start with the absolute path of a program",
			"no shell is used, so write it as command: [/usr/local/bin/check-password, argument]")
	}
}

// checkServiceSockets validates a non-empty list of Unix socket paths and host:port addresses.
func (c *checker) checkServiceSockets(path string, sockets []string) {
	if len(sockets) == 0 {
		c.errorAt(path, "the server address is missing", "set it to a socket path or host:port")
	}
	for _, s := range sockets {
		switch {
		case !strings.HasPrefix(s, "/"):
			c.checkHostPort(path, s, true)
		case len(s) > maxSocketPathBytes:
			c.errorAt(path, fmt.Sprintf("socket path %s is too long (%d bytes, maximum %d)", s, len(s), maxSocketPathBytes), "")
		}
	}
}

// checkDNTemplate validates the template from which a user's LDAP DN is built.
func (c *checker) checkDNTemplate(path string, d value.LoginLDAP) {
	switch {
	case d.DN == "":
		return
	case d.Filter != "" || d.Base != "":
		c.errorAt(path, "\"dn\" cannot be combined with \"base\" or \"filter\"",
			"use \"dn\" to build the user's DN from a template, or \"base\" and \"filter\" to search for it")
	case d.LoginAttribute != "":
		c.errorAt(path, "\"dn\" cannot be combined with \"login_attribute\"", "use \"base\" and \"filter\" to search for the user's entry")
	case !strings.Contains(d.DN, "%"):
		c.errorAt(path, "\"dn\" has no placeholder for the user name",
			"use %s (the full name), %u (its local part) or %d (its domain), as in dn: uid=%u,ou=people,dc=corp,dc=example")
	}
}
