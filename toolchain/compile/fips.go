package compile

import (
	"crypto/fips140"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"quorumta/admin/webui/auth"
	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/internal/textfile"
	"quorumta/internal/tlsutil"
	"quorumta/security/login"
	"quorumta/security/tsig"
)

// fipsViolation is a setting that needs an algorithm that FIPS 140-3 does not approve.
type fipsViolation struct{ path, algorithm, advice string }

// approvedSuites lists the TLS 1.2 cipher suites that Go negotiates in FIPS mode.
var approvedSuites = []uint16{
	tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256,
	tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256,
}

// FIPSWarnings returns a warning for each setting that needs an unapproved algorithm, if FIPS mode is on.
func FIPSWarnings(f *config.File) (out []strict.Finding) {
	if !fips140.Enabled() {
		return nil
	}
	for _, x := range fipsViolations(f) {
		out = append(out, f.FindingAt(x.path, "this setting needs "+x.algorithm+", which FIPS 140-3 mode does not approve; "+x.advice))
	}
	return append(out, unapprovedWebPasswords(f)...)
}

// unapprovedWebPasswords returns a warning for each algorithm in web.passwords that is not approved.
func unapprovedWebPasswords(f *config.File) (out []strict.Finding) {
	text, err := textfile.Read(f.Web.Passwords)
	if err != nil { // the file is not configured, or another check reports it
		return nil
	}
	hashes, _ := auth.ReadHashes(text) // the node logs invalid lines
	users := map[string]int{}
	for _, text := range hashes {
		stored, err := login.ParseHash(text, false)
		if refused, ok := errors.AsType[*tlsutil.FIPSError](err); ok {
			users[refused.Algorithm]++
		} else if stored.FIPSViolation() != "" {
			users[stored.FIPSViolation()]++
		}
	}
	for _, algorithm := range slices.Sorted(maps.Keys(users)) {
		out = append(out, strict.Warningf(f.Web.Passwords, "%d of the hashes need %s, which FIPS 140-3 mode does not approve; replace them with SHA-2 hashes (openssl passwd -6)",
			users[algorithm], algorithm))
	}
	return out
}

// CheckFIPS returns an error for each setting that needs an unapproved algorithm, if only approved ones are
// allowed. Otherwise the node would accept mail that it cannot deliver.
func CheckFIPS(f *config.File) error {
	if !fips140.Enforced() {
		return nil
	}
	var all strict.ConfigErrors
	for _, x := range fipsViolations(f) {
		err := f.ErrorAt(x.path, tlsutil.RefuseIfFIPSOnly(x.algorithm).Error()+", which this setting needs; "+x.advice)
		found, ok := errors.AsType[strict.ConfigErrors](err)
		if !ok {
			return err
		}
		all = append(all, found...)
	}
	if len(all) == 0 {
		return nil
	}
	return all
}

// fipsViolations lists the settings of f that need unapproved algorithms. hashFindings covers password
// hashes, and other checks report unreadable files.
func fipsViolations(f *config.File) (all []fipsViolation) {
	add := func(path, algorithm, advice string) {
		if algorithm != "" {
			all = append(all, fipsViolation{path, algorithm, advice})
		}
	}
	if f.BATV != nil {
		add("batv", "HMAC-SHA-1", "remove it")
	}
	if s := f.SRS; s != nil {
		if s.Hash == "sha1" {
			add("srs.hash", "HMAC-SHA-1", "use sha256")
		}
		if secrets, err := readSecrets(s.Secret); err == nil && !f.HasStandIn("srs.secret") {
			add("srs.secret", tlsutil.DescribeNonFIPSHMACKey(slices.MinFunc(secrets, func(a, b []byte) int { return len(a) - len(b) })), "use longer secrets")
		}
	}
	if a := f.ACME; a != nil && a.DNS != nil && a.DNS.KeyFile != "" {
		if key, err := tsig.ReadKey(a.DNS.KeyFile); err == nil {
			add("acme.dns.key_file", key.FIPSViolation(), "create a key for hmac-sha256")
		}
	}
	const unused = "it is never negotiated, so remove it"
	for i := range f.Listeners {
		path := fmt.Sprintf("listeners[%d].tls", i)
		settings := config.ListenerTLSMinimum(&f.Listeners[i])
		if settings.MinVersion == "1.0" || settings.MinVersion == "1.1" {
			add(path+".min", "TLS "+settings.MinVersion, unused)
		}
		add(path+".ciphers", unapprovedSuites(settings.CipherSuiteIDs()), unused)
	}
	for i, t := range f.Transports {
		if t.SMTP == nil {
			continue
		}
		path := fmt.Sprintf("transports[%d].smtp", i)
		add(path+".tls.ciphers", unapprovedSuites(t.SMTP.TLS.CipherSuiteIDs()), unused)
		for j, login := range t.SMTP.Auth {
			if slices.ContainsFunc(login.Mechanisms, func(name string) bool { return strings.HasPrefix(name, "SCRAM-SHA-1") }) {
				add(fmt.Sprintf("%s.auth[%d].mechanisms", path, j), "SHA-1", "use SCRAM-SHA-256, or PLAIN over TLS")
			}
		}
	}
	return all
}

// unapprovedSuites returns the names of the cipher suites that are not approved, separated by commas.
func unapprovedSuites(suites []uint16) string {
	var names []string
	for _, id := range suites {
		if !slices.Contains(approvedSuites, id) {
			names = append(names, tls.CipherSuiteName(id))
		}
	}
	return strings.Join(names, ", ")
}
