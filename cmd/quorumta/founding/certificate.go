package founding

import (
	"fmt"
	"io"
	"slices"

	"quorumta/internal/config"
	"quorumta/internal/system/textfile"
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
