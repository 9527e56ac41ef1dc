package founding

import (
	"fmt"
	"io"
	"net"
	"slices"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/config"
	"quorumta/internal/config/value"
	"quorumta/internal/system/textfile"
	"quorumta/node/founding/setup"
)

// warnOfGeneratedCertificate warns if the node with the configuration at path presents a generated certificate to
// clients that log in.
func warnOfGeneratedCertificate(w io.Writer, path string) {
	text, _ := textfile.Read(path) // starting the node reports errors
	f, _ := config.Inspect(text, path, "")
	if f == nil || !slices.ContainsFunc(f.Listeners, func(l config.Listener) bool { return len(l.Logins) > 0 && l.Certificate == "" }) {
		return
	}
	if pair, err := textfile.KeyPair(f.TLS.Cert, f.TLS.Key); err == nil && slices.Contains(pair.Leaf.Subject.Organization, "quorumta") {
		fmt.Fprintf(w, "mail clients will not trust this node's generated certificate; replace %s and %s with a certificate from your CA\n", f.TLS.Cert, f.TLS.Key)
	}
}

// selfSignedCertificate returns the request for a certificate with the names of --tls-name, or nil if there are none.
func (c *Command) selfSignedCertificate() (*setup.MailCertificate, error) {
	if len(c.TLSName) == 0 {
		return nil, nil
	}
	for _, name := range c.TLSName {
		if net.ParseIP(name) == nil && !value.IsHostName(name) {
			return nil, console.UsageError{Text: fmt.Sprintf("--tls-name %q: not a host name or IP address", name)}
		}
	}
	return &setup.MailCertificate{Names: c.TLSName}, nil
}
