package node

import (
	"path/filepath"
	"slices"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/internal/textfile"
)

// mailCertificates returns all certificates that the node presents outside the cluster.
func (n *node) mailCertificates() []api.Certificate {
	return append(n.listenerCerts.List(), transportCertificates(n.runningConfig.Load())...)
}

// presentedCertificates describes the certificates of the running listeners.
func (n *node) presentedCertificates() (all []api.PresentedCertificate) {
	certs := n.listenerCerts.WithACME(n.runningConfig.Load().ACME)
	for _, l := range n.listeners.Load().Configured {
		if described, ok := certs.Describe(&l, n.startConfig.Hostname, n.startConfig.Node, "localhost"); ok {
			all = append(all, described)
		}
	}
	return all
}

// transportCertificates returns the client certificates that transports read from files, for TLS and OAuth. It
// leaves out files that cannot be loaded, which defer mail with their own error.
func transportCertificates(f *config.File) (all []api.Certificate) {
	add := func(transport, certFile, keyFile string) {
		if certFile == "" {
			return
		}
		pair, err := textfile.LoadKeyPair(certFile, keyFile)
		if err != nil {
			return
		}
		name := filepath.Base(certFile) + api.TransportCertificateInfix + transport
		if slices.ContainsFunc(all, func(c api.Certificate) bool { return c.Name == name }) {
			name = certFile + api.TransportCertificateInfix + transport
		}
		all = append(all, api.Certificate{Name: name, Issued: api.Time{Time: pair.Leaf.NotBefore}, Expires: api.Time{Time: pair.Leaf.NotAfter}})
	}
	for _, t := range f.Transports {
		if t.SMTP == nil || f.Cluster.Witness {
			continue
		}
		add(t.Name, t.SMTP.TLS.Cert, t.SMTP.TLS.Key)
		for _, login := range t.SMTP.Auth {
			if login.OAuth != nil {
				add(t.Name, login.OAuth.CertFile, login.OAuth.KeyFile)
			}
		}
	}
	return all
}
