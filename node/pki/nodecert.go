package pki

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
)

// errCertificateChanged means that the node's certificate or CA changed during a renewal, which must be restarted.
var errCertificateChanged = errors.New("the node's certificate changed during the renewal")

// Renew replaces old, which must be the active certificate, with cert (PEM) for key. ca (PEM) must be the
// current CA, whose key is kept. The change is durable when Renew returns nil.
func (r *Keyring) Renew(old *x509.Certificate, key *ecdsa.PrivateKey, cert, ca string) error {
	r.writeMu.Lock()
	defer r.writeMu.Unlock()
	r.mu.Lock()
	before := r.activeLocked()
	current := r.configuredHash
	r.mu.Unlock()
	g := &issuedCredentials{Replaces: current[:], Certificate: cert}
	activeHash := current
	if before != nil {
		g.CA = before.CA
		g.CAKey = before.CAKey
		activeHash = sha256.Sum256(before.pair.Leaf.Raw)
	}
	same, err := r.isCurrentCA(g.CA, ca)
	if err != nil {
		return err
	}
	if !same || activeHash != sha256.Sum256(old.Raw) {
		return errCertificateChanged
	}
	if err := r.save(g, key); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.issued = g
	return nil
}

// InstallRenewed is Install after a renewal. It does nothing after a CA rotation, whose installation is left
// to an operator.
func (r *Keyring) InstallRenewed(certFile, keyFile string) error {
	r.writeMu.Lock()
	defer r.writeMu.Unlock()
	if r.issued == nil || r.issued.CA != "" {
		return nil
	}
	_, err := r.Install(certFile, keyFile)
	return err
}

// isCurrentCA reports whether ca equals issuedCA, or the configured CA if issuedCA is empty.
func (r *Keyring) isCurrentCA(issuedCA, ca string) (bool, error) {
	block, _ := pem.Decode([]byte(ca))
	if block == nil {
		return false, errors.New("the renewal returned a CA certificate that is not valid PEM")
	}
	if own, _ := pem.Decode([]byte(issuedCA)); own != nil {
		return bytes.Equal(own.Bytes, block.Bytes), nil
	}
	own, err := ReadCertificate(r.caFile)
	return bytes.Equal(own, block.Bytes), err
}
