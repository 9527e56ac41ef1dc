package pki

import (
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"quorumta/internal/fileutil"
)

// CredentialsFile holds the cluster-issued credentials in the data directory.
const CredentialsFile = "credentials.json"

// Keyring holds one node's credentials. It is safe for concurrent use.
type Keyring struct {
	path string
	// caFile and keyFile are the configured CA and its key. keyFile is "" if the node does not sign.
	caFile, keyFile string

	writeMu sync.Mutex // held while CredentialsFile is written

	mu             sync.Mutex         // guards the rest
	issued         *issuedCredentials // nil if the cluster has issued nothing
	nextKey        *ecdsa.PrivateKey
	configuredHash [sha256.Size]byte // hash of the configured certificate
}

// issuedCredentials is the content of CredentialsFile. All fields except Replaces are PEM.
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

// ErrCredentialsDamaged means that CredentialsFile cannot be parsed. The Keyring works without it.
var ErrCredentialsDamaged = errors.New("the file is damaged")

// OpenKeyring loads the cluster-issued credentials, if any. It returns a usable Keyring even with ErrCredentialsDamaged.
func OpenKeyring(dataDir, caFile, keyFile string) (*Keyring, error) {
	r := &Keyring{path: filepath.Join(dataDir, CredentialsFile), caFile: caFile, keyFile: keyFile}
	text, err := os.ReadFile(r.path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the cluster-issued certificate in %s: %w", r.path, err)
	}
	g, err := parseCredentials(text)
	if err != nil {
		return r, fmt.Errorf("cannot read the cluster-issued certificate in %s: %w: %w", r.path, ErrCredentialsDamaged, err)
	}
	r.issued = g
	return r, nil
}

// parseCredentials parses the content of CredentialsFile.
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

// EffectiveCertificate returns the certificate to use given the configured one: its cluster-issued replacement, or
// configured itself.
func (r *Keyring) EffectiveCertificate(configured *tls.Certificate) *tls.Certificate {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.configuredHash = sha256.Sum256(configured.Leaf.Raw)
	if g := r.activeLocked(); g != nil {
		return g.pair
	}
	return configured
}

// activeLocked returns the issued credentials if they replace the currently configured certificate, and
// otherwise nil.
func (r *Keyring) activeLocked() *issuedCredentials {
	if r.issued != nil && string(r.issued.Replaces) == string(r.configuredHash[:]) {
		return r.issued
	}
	return nil
}

// IssuedCA returns the DER certificate of the CA that has replaced the configured one, or nil. It must follow
// EffectiveCertificate.
func (r *Keyring) IssuedCA() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.activeLocked()
	if g == nil {
		return nil
	}
	block, _ := pem.Decode([]byte(g.CA))
	if block == nil {
		return nil
	}
	return block.Bytes
}

// HasCAKey reports whether the node has the CA key.
func (r *Keyring) HasCAKey() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.activeLocked(); g != nil && g.CA != "" {
		return g.CAKey != ""
	}
	return r.keyFile != ""
}

// ErrNoCAKey means that the node does not have the CA key.
var ErrNoCAKey = errors.New("this member does not have the cluster's CA key (cluster.tls.ca_key)")

// Signer returns the CA with its key, or ErrNoCAKey.
func (r *Keyring) Signer() (*Authority, error) {
	r.mu.Lock()
	credentials := r.activeLocked()
	r.mu.Unlock()
	hasIssuedCA := credentials != nil && credentials.CA != ""
	switch {
	case hasIssuedCA && credentials.CAKey != "":
		return ParseAuthority([]byte(credentials.CA), []byte(credentials.CAKey))
	case hasIssuedCA || r.keyFile == "":
		return nil, ErrNoCAKey
	}
	return LoadAuthority(r.caFile, r.keyFile)
}

// GenerateNextKey generates the key for the node's next certificate and returns its public key in PKIX DER.
func (r *Keyring) GenerateNextKey() ([]byte, error) {
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.nextKey = key
	return x509.MarshalPKIXPublicKey(&key.PublicKey)
}

// Activate activates a certificate for the key from GenerateNextKey, with its CA and, if the node is to sign, the CA key,
// all in PEM. They are durable when it returns nil.
func (r *Keyring) Activate(cert, ca, caKey string) error {
	r.writeMu.Lock()
	defer r.writeMu.Unlock()
	r.mu.Lock()
	next := r.nextKey
	current := r.configuredHash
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
	r.issued = g
	r.nextKey = nil
	return nil
}

// save adds the private key to credentials and writes them durably to CredentialsFile.
func (r *Keyring) save(credentials *issuedCredentials, privateKey *ecdsa.PrivateKey) error {
	key, err := KeyPEM(privateKey)
	if err != nil {
		return err
	}
	credentials.Key = string(key)
	if err := credentials.parseKeyPair(); err != nil {
		return fmt.Errorf("cannot use the new certificate: %w", err)
	}
	text, err := json.MarshalIndent(credentials, "", "  ")
	if err != nil {
		return err
	}
	if err := fileutil.ReplaceAtomically(r.path, append(text, '\n')); err != nil {
		return fmt.Errorf("cannot store the new certificate: %w", err)
	}
	return nil
}
