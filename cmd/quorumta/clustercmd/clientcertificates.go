package clustercmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
)

// printClientCertificates prints what the listeners present to clients. Nodes that present the same share a line.
func printClientCertificates(w io.Writer, nodes []api.Node) {
	var descriptions []string
	nodesByDescription := map[string][]string{}
	for _, n := range nodes {
		if n.Witness || n.Configuration == nil { // it has no clients, or has not responded
			continue
		}
		text := describeClientCertificates(n.LocalStatus)
		if nodesByDescription[text] == nil {
			descriptions = append(descriptions, text)
		}
		nodesByDescription[text] = append(nodesByDescription[text], n.Name)
	}
	if len(descriptions) > 0 {
		fmt.Fprintln(w)
	}
	for _, text := range descriptions {
		fmt.Fprintf(w, "certificate for clients on %s: %s\n", strings.Join(nodesByDescription[text], ", "), mail.Printable(text))
	}
}

// describeClientCertificates returns the issuers and names of a node's listener certificates, and the first expiry.
func describeClientCertificates(local api.LocalStatus) string {
	if len(local.Presented) == 0 {
		return "none, so no listener offers TLS"
	}
	var phrases []string
	for _, c := range local.Presented {
		phrase := c.Origin() + " for " + cmp.Or(strings.Join(c.Names, ", "), "the node's own name")
		if !slices.Contains(phrases, phrase) {
			phrases = append(phrases, phrase)
		}
	}
	listeners := slices.DeleteFunc(slices.Clone(local.Certificates), func(c api.Certificate) bool {
		return c.Name == api.ClusterCertificate || strings.Contains(c.Name, api.TransportCertificateInfix)
	})
	if len(listeners) > 0 {
		first := slices.MinFunc(listeners, func(a, b api.Certificate) int { return a.Expires.Compare(b.Expires.Time) })
		phrases = append(phrases, first.Name+" is valid until "+first.Expires.Format(time.DateOnly))
	}
	return strings.Join(phrases, "; ")
}
