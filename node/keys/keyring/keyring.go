// Package keyring holds a node's cluster certificate and, on a node that signs, the CA key.
//
// Both come from the configuration until a renewal or CA rotation. The new credentials are then stored in the
// data directory, and apply until the configured certificate changes.
package keyring

import (
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"quorumta/internal/system/atomicfile"
	"quorumta/node/keys/authority"
)

// File holds the cluster-issued credentials in the data directory.
const File = "credentials.json"

// Ring holds one node's credentials. It is safe for concurrent use.
type Ring struct {
	path string
	// caFile and keyFile are the configured CA and its key. keyFile is "" if the node does not sign.
	caFile, keyFile string

	writeMu sync.Mutex // held while File is written

	mu      sync.Mutex         // guards the rest
	issued  *issuedCredentials // nil if the cluster has issued nothing
	next    *ecdsa.PrivateKey
	current [sha256.Size]byte // hash of the configured certificate
}

// issuedCredentials is the content of File. All fields except Replaces are PEM.
type issuedCredentials struct {
	// Replaces is the SHA-256 of the certificate that was configured at the time.
	Replaces    []byte `json:"replaces"`
	Certificate string `json:"certificate"`
	Key         string `json:"key"`
	// CA is "" if the configured CA and CA key still apply.
	CA string `json:"ca"`
	// CAKey is "" if the node does not sign.
	CAKey string `json:"ca_key,omitempty"`

	pair *tls.Certificate
}

// ErrDamaged means that File cannot be parsed. The Ring works without it.
var ErrDamaged = errors.New("the file is damaged")

// Open loads the cluster-issued credentials, if any. It returns a usable Ring even with ErrDamaged.
func Open(data, caFile, keyFile string) (*Ring, error) {
	r := &Ring{path: filepath.Join(data, File), caFile: caFile, keyFile: keyFile}
	text, err := os.ReadFile(r.path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the cluster-issued certificate in %s: %w", r.path, err)
	}
	g, err := parseCredentials(text)
	if err != nil {
		return r, fmt.Errorf("cannot read the cluster-issued certificate in %s: %w: %w", r.path, ErrDamaged, err)
	}
	r.issued = g
	return r, nil
}

// parseCredentials parses the content of File.
func parseCredentials(text []byte) (*issuedCredentials, error) {
	g := new(issuedCredentials)
	if err := json.Unmarshal(text, g); err != nil {
		return nil, err
	}
	return g, g.parseKeyPair()
}

// parseKeyPair sets c.pair from the PEM fields.
func (c *issuedCredentials) parseKeyPair() error {
	pair, err := tls.X509KeyPair([]byte(c.Certificate), []byte(c.Key))
	c.pair = &pair
	return err
}

// InPlaceOf returns the certificate to use given the configured one: its cluster-issued replacement, or
// configured itself.
func (r *Ring) InPlaceOf(configured *tls.Certificate) *tls.Certificate {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current = sha256.Sum256(configured.Leaf.Raw)
	if g := r.activeLocked(); g != nil {
		return g.pair
	}
	return configured
}

// activeLocked returns the issued credentials if they replace the currently configured certificate, and
// otherwise nil.
func (r *Ring) activeLocked() *issuedCredentials {
	if r.issued != nil && string(r.issued.Replaces) == string(r.current[:]) {
		return r.issued
	}
	return nil
}

// Signs reports whether the node has the CA key.
func (r *Ring) Signs() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.activeLocked(); g != nil && g.CA != "" {
		return g.CAKey != ""
	}
	return r.keyFile != ""
}

// ErrNoKey means that the node does not have the CA key.
var ErrNoKey = errors.New("this member does not have the cluster's CA key (cluster.tls.ca_key)")

// Signer returns the CA with its key, or ErrNoKey.
func (r *Ring) Signer() (*authority.Authority, error) {
	r.mu.Lock()
	g := r.activeLocked()
	r.mu.Unlock()
	hasIssuedCA := g != nil && g.CA != ""
	switch {
	case hasIssuedCA && g.CAKey != "":
		return authority.Parse([]byte(g.CA), []byte(g.CAKey))
	case hasIssuedCA || r.keyFile == "":
		return nil, ErrNoKey
	}
	return authority.Load(r.caFile, r.keyFile)
}

// Begin generates the key for the node's next certificate and returns its public key in PKIX DER.
func (r *Ring) Begin() ([]byte, error) {
	key, err := authority.NewKey()
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next = key
	return x509.MarshalPKIXPublicKey(&key.PublicKey)
}

// Adopt activates a certificate for the key from Begin, with its CA and, if the node is to sign, the CA key,
// all in PEM. They are durable when it returns nil.
func (r *Ring) Adopt(cert, ca, caKey string) error {
	r.writeMu.Lock()
	defer r.writeMu.Unlock()
	r.mu.Lock()
	next, current := r.next, r.current
	r.mu.Unlock()
	if next == nil {
		return errors.New("this node has not generated a key for the new certificate: start the rotation again")
	}
	g := &issuedCredentials{Replaces: current[:], Certificate: cert, CA: ca, CAKey: caKey}
	if err := r.save(g, next); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.issued, r.next = g, nil
	return nil
}

// save adds the private key to g and writes g durably to File.
func (r *Ring) save(g *issuedCredentials, of *ecdsa.PrivateKey) error {
	key, err := authority.KeyPEM(of)
	if err != nil {
		return err
	}
	g.Key = string(key)
	if err := g.parseKeyPair(); err != nil {
		return fmt.Errorf("cannot use the new certificate: %w", err)
	}
	text, err := json.MarshalIndent(g, "", "  ")
	if err != nil {
		return err
	}
	if err := atomicfile.Replace(r.path, append(text, '\n')); err != nil {
		return fmt.Errorf("cannot store the new certificate: %w", err)
	}
	return nil
}
