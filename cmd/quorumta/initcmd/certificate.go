package initcmd

import (
	"fmt"
	"io"
	"maps"
	"net"
	"slices"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/textfile"
	"quorumta/node/setup"
)

// warnOfGeneratedCertificate warns if the node with the configuration at path presents a generated certificate to
// clients that log in.
func warnOfGeneratedCertificate(w io.Writer, path string) {
	text, _ := textfile.Read(path) // starting the node reports errors
	f, _ := config.DecodeLeniently(nil, text, path, "")
	if f == nil || !slices.ContainsFunc(f.Listeners, func(l value.Listener) bool { return len(l.Logins) > 0 && l.Certificate == "" }) {
		return
	}
	if pair, err := textfile.LoadKeyPair(f.TLS.Cert, f.TLS.Key); err == nil && slices.Contains(pair.Leaf.Subject.Organization, "quorumta") {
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
			return nil, cli.UsageError{Text: fmt.Sprintf("--tls-name %q: not a host name or IP address", name)}
		}
	}
	return &setup.MailCertificate{Names: c.TLSName}, nil
}

// coverFloatingAddresses returns a request for a new certificate that also covers --floating-address and the addresses in
// routerIDs. They are no part of the user's request, so --ensure accepts an existing certificate without them.
func (c *Command) coverFloatingAddresses(requested *setup.MailCertificate, routerIDs map[string]int) *setup.MailCertificate {
	var covering setup.MailCertificate
	if requested != nil {
		covering = *requested
	}
	covering.Names = slices.Concat(covering.Names, slices.Sorted(maps.Keys(routerIDs)))
	if c.FloatingAddress != "" {
		covering.Names = append(covering.Names, c.FloatingAddress)
	}
	return &covering
}

// warnOfMissingClientCAs warns if the node with the configuration at path has joined without the tls.clients that it needs.
func warnOfMissingClientCAs(w io.Writer, path string) {
	text, _ := textfile.Read(path) // starting the node reports errors
	f, _ := config.DecodeLeniently(nil, text, path, "")
	if f == nil {
		return
	}
	if isSet, needed := f.NeededTLSKeys()["tls.clients"]; needed && !isSet {
		fmt.Fprintf(w, "warning: the cluster's settings use client certificates, but the member did not pass on tls.clients; copy the CA file, set the key in %s and restart the node\n", path)
	}
}
