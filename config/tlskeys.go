package config

import (
	"slices"

	"quorumta/config/value"
	"quorumta/policy"
)

// NeededTLSKeys returns the keys of the node-specific section tls on which other settings depend, and whether f sets each.
func (f *File) NeededTLSKeys() map[string]bool {
	keys := map[string]bool{}
	if f.Cluster.Witness {
		return keys
	}
	if f.usesClientCertificates() {
		keys["tls.clients"] = f.TLS.Clients != ""
		keys["tls.allow_server_auth"] = f.TLS.AllowServerAuth
	}
	if f.ACME != nil && f.ACME.DNS == nil && len(f.ACME.Certificates) > 0 {
		keys["tls.acme.http"] = f.TLS.ACME.HTTP != ""
		keys["tls.acme.tls"] = f.TLS.ACME.TLS != ""
	}
	return keys
}

// usesClientCertificates reports whether a login backend or an expression reads the certificates of this node's clients.
func (f *File) usesClientCertificates() bool {
	if len(f.Listeners) == 0 && f.API.Listen == "" {
		return false
	}
	if slices.ContainsFunc(f.Logins, func(l value.Login) bool { return l.Certificate }) {
		return true
	}
	return slices.ContainsFunc(f.Expressions(), func(x Expression) bool { return policy.ReadsClientCertificate(x.Text) })
}
