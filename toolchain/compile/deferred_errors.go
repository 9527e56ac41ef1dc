package compile

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/delivery/egress"
	"quorumta/internal/textfile"
	"quorumta/policy/lookup"
	"quorumta/policy/lookup/sqldb"
	"quorumta/security/tsig"
)

// LazyLoadErrors returns the errors that let a node start but make mail fail, in files and settings that are loaded on
// first use.
func LazyLoadErrors(f *config.File) strict.ConfigErrors {
	var all strict.ConfigErrors
	report := func(path string, err error) {
		var errs strict.ConfigErrors
		if err != nil && errors.As(f.ErrorAt(path, err.Error()), &errs) {
			all = append(all, errs...)
		}
	}
	if a := f.ACME; a != nil && a.DNS != nil && a.DNS.KeyFile != "" && !f.Cluster.Witness && !f.HasStandIn("acme.dns.key_file") {
		_, err := tsig.ReadKey(a.DNS.KeyFile)
		report("acme.dns.key_file", err)
	}
	for i, t := range f.Transports {
		if t.SMTP == nil {
			continue
		}
		path := fmt.Sprintf("transports[%d].smtp", i)
		tlsSettings := egress.TLS{Cert: t.SMTP.TLS.Cert, Key: t.SMTP.TLS.Key, CA: t.SMTP.TLS.CA}
		if f.HasStandIn(path+".tls.cert") || f.HasStandIn(path+".tls.key") {
			tlsSettings.Cert = ""
			tlsSettings.Key = ""
		}
		report(path+".tls", tlsSettings.Apply(&tls.Config{MinVersion: tls.VersionTLS12}))
		for j, a := range t.SMTP.Auth {
			report(fmt.Sprintf("%s.auth[%d].password_file", path, j), checkSecretFile(a.PasswordFile))
			report(fmt.Sprintf("%s.auth[%d].token_file", path, j), checkSecretFile(a.TokenFile))
		}
		for j, s := range t.SMTP.Socks {
			report(fmt.Sprintf("%s.socks[%d].password_file", path, j), checkSecretFile(s.PasswordFile))
		}
	}
	eachOAuth(f, func(path, _ string, c egress.OAuthClient) {
		if !f.HasStandIn(path) {
			report(path, checkOAuthClient(c, time.Now()))
		}
	})
	for i := range f.Lookups {
		report(fmt.Sprintf("lookups[%d]", i), checkRemoteLookup(&f.Lookups[i]))
	}
	return all
}

// checkSecretFile checks that a password or token file, if configured, can be read.
func checkSecretFile(path string) error {
	if path == "" {
		return nil
	}
	_, err := egress.ReadSecret(path)
	return err
}

// checkRemoteLookup validates the LDAP base or SQL DSN of a lookup, which would otherwise fail only on first
// use.
func checkRemoteLookup(l *config.Lookup) error {
	if l.IsLocal() {
		return nil
	}
	if l.LDAP != nil {
		return lookup.CheckDN(l.LDAP.Base)
	}
	dsn := l.SQL.DSN
	if l.SQL.DSNFile != "" {
		text, err := textfile.Read(l.SQL.DSNFile)
		if err != nil {
			return err
		}
		dsn = strings.TrimRight(string(text), "\r\n")
	}
	return sqldb.CheckDSN(l.SQL.Driver, dsn)
}

// EncodingWarnings returns warnings about lines that are not UTF-8 in DSN templates and password files. ReviewTables
// covers alias files.
func EncodingWarnings(f *config.File) []strict.Finding {
	var files []string
	if f.DSN.Templates != "" {
		files, _ = filepath.Glob(filepath.Join(f.DSN.Templates, "*", "*.txt")) // the pattern is valid
	}
	for _, t := range f.Transports {
		if t.SMTP != nil {
			for _, a := range t.SMTP.Auth {
				files = append(files, a.PasswordFile, a.TokenFile)
			}
		}
	}
	for _, l := range f.Lookups {
		if l.LDAP != nil {
			files = append(files, l.LDAP.PasswordFile)
		}
	}
	var out []strict.Finding
	for _, path := range files {
		if path == "" {
			continue
		}
		text, err := textfile.Read(path)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		out = append(out, strict.FindingsOf(err)...)
		for _, failure := range textfile.EncodingErrors(text, "") {
			out = append(out, strict.Finding{File: path, Line: failure.Line, Message: failure.Message})
		}
	}
	return out
}
