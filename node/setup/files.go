package setup

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"quorumta/internal/fileutil"
	"quorumta/node/pki"
)

// passwordsFile is the table with the users of the submission listener, and passwordsHeader its initial content.
const (
	passwordsFile   = "passwords"
	passwordsHeader = "# NAME:HASH for each user; manage them with \"quorumta user\". After a push,\n# the nodes read the copy in the directory pushed-files instead.\n"
)

// MailCertificate is a certificate chain for the SMTP listeners and its key, in PEM.
type MailCertificate struct {
	Chain, Key []byte
	// Names lists further host names and addresses for the certificate that is generated if Chain is nil.
	Names []string
}

// NewMailCertificate encodes a key pair. The chain never contains the key, even if both came from one file.
func NewMailCertificate(pair tls.Certificate) (*MailCertificate, error) {
	der, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		return nil, fmt.Errorf("cannot encode the certificate's key: %w", err)
	}
	c := &MailCertificate{Key: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})}
	for _, der := range pair.Certificate {
		c.Chain = append(c.Chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return c, nil
}

// write writes mx.pem and mx.key. If c is nil or has no chain, it generates a self-signed certificate for
// hosts and Names.
func (c *MailCertificate) write(dir string, hosts []string, now time.Time) (err error) {
	var own MailCertificate
	if c != nil {
		own = *c
	}
	if own.Chain == nil {
		for _, name := range own.Names {
			if !slices.Contains(hosts, name) {
				hosts = append(hosts, name)
			}
		}
		own.Chain, own.Key, err = pki.NewMailCertificate(hosts, now)
		if err != nil {
			return err
		}
	}
	return errors.Join(os.WriteFile(filepath.Join(dir, "mx.pem"), own.Chain, 0o644), fileutil.ReplaceAtomically(filepath.Join(dir, "mx.key"), own.Key))
}

// SecretFiles returns the content of the files that the cluster-wide settings refer to, by their relative paths.
func (p Plan) SecretFiles() map[string][]byte {
	files := map[string][]byte{}
	if p.Login != nil {
		files[smarthostPasswordFile] = p.Login.Password
	}
	if p.AlertWebhookURL != "" {
		files[webhookFile] = []byte(p.AlertWebhookURL + "\n")
	}
	if p.Submission {
		files[passwordsFile] = []byte(passwordsHeader)
	}
	for _, k := range p.DKIM {
		files[k.File()] = k.PEM
	}
	return files
}

// writeSecretFiles writes SecretFiles to dir. It keeps the users of an existing password table.
func (p Plan) writeSecretFiles(dir string) error {
	for name, content := range p.SecretFiles() {
		path := filepath.Join(dir, name)
		if name == passwordsFile && RequireAbsent(path) != nil {
			continue
		}
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), fileutil.ReplaceAtomically(path, content)); err != nil {
			return fmt.Errorf("cannot write %s: %w", name, err)
		}
	}
	return nil
}
