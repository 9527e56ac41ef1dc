// Package keyring has the certificate by which a node is known in its cluster, and the
// key of the CA where the node signs. Both are the configuration's until the cluster
// exchanges its CA: what the node was given then lies in its data directory, and counts
// until the configuration has another certificate than at that time.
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

	"quorumta/node/keys/authority"
	"quorumta/node/keys/durable"
)

// File is where, in the data directory, the node keeps what it was given.
const File = "credentials.json"

// Ring is one node's. Its methods are safe for concurrent use.
type Ring struct {
	path string
	// caFile and keyFile are the CA and its key as the configuration has them; keyFile is
	// "" where the node does not sign.
	caFile, keyFile string

	keeping sync.Mutex // held while File is written

	mu      sync.Mutex // guards the rest
	given   *given     // nil: nothing
	next    *ecdsa.PrivateKey
	current [sha256.Size]byte // of the configuration's certificate
}

// given is what File holds; all but Replaces is PEM.
type given struct {
	// Replaces is the SHA-256 of the configuration's certificate at the time.
	Replaces    []byte `json:"replaces"`
	Certificate string `json:"certificate"`
	Key         string `json:"key"`
	// CA is "" where it is the configuration's, and with it the key.
	CA string `json:"ca"`
	// CAKey is "" where the node does not sign.
	CAKey string `json:"ca_key,omitempty"`

	pair *tls.Certificate
}

// ErrDamaged: what the node was given cannot be read. The Ring goes on without it.
var ErrDamaged = errors.New("the file is damaged")

// Open reads what the node was given, if anything. With ErrDamaged there is a Ring all the same.
func Open(data, caFile, keyFile string) (*Ring, error) {
	r := &Ring{path: filepath.Join(data, File), caFile: caFile, keyFile: keyFile}
	text, err := os.ReadFile(r.path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the cluster-issued certificate in %s: %w", r.path, err)
	}
	g, err := read(text)
	if err != nil {
		return r, fmt.Errorf("read the cluster-issued certificate in %s: %w: %w", r.path, ErrDamaged, err)
	}
	r.given = g
	return r, nil
}

func read(text []byte) (*given, error) {
	g := new(given)
	if err := json.Unmarshal(text, g); err != nil {
		return nil, err
	}
	return g, g.load()
}

func (g *given) load() error {
	pair, err := tls.X509KeyPair([]byte(g.Certificate), []byte(g.Key))
	g.pair = &pair
	return err
}

// InPlaceOf is the certificate that counts where the configuration has this one.
func (r *Ring) InPlaceOf(configured *tls.Certificate) *tls.Certificate {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current = sha256.Sum256(configured.Leaf.Raw)
	if g := r.countsLocked(); g != nil {
		return g.pair
	}
	return configured
}

// countsLocked is what was given, where it counts.
func (r *Ring) countsLocked() *given {
	if r.given != nil && string(r.given.Replaces) == string(r.current[:]) {
		return r.given
	}
	return nil
}

// Signs reports whether the node has a key of the CA.
func (r *Ring) Signs() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.countsLocked(); g != nil && g.CA != "" {
		return g.CAKey != ""
	}
	return r.keyFile != ""
}

// ErrNoKey: the node does not sign.
var ErrNoKey = errors.New("this member does not have the cluster's CA key (cluster.tls.ca_key)")

// Signer is the CA with its key.
func (r *Ring) Signer() (*authority.Authority, error) {
	r.mu.Lock()
	g := r.countsLocked()
	r.mu.Unlock()
	given := g != nil && g.CA != ""
	switch {
	case given && g.CAKey != "":
		return authority.Parse([]byte(g.CA), []byte(g.CAKey))
	case given || r.keyFile == "":
		return nil, ErrNoKey
	}
	return authority.Load(r.caFile, r.keyFile)
}

// Begin draws a key for the node's next certificate and returns the public one, PKIX in
// DER.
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

// Adopt takes a certificate of the key that Begin drew, with its CA, and that one's key
// where the node is to sign; all PEM. They count, durably, when it returns nil.
func (r *Ring) Adopt(cert, ca, caKey string) error {
	r.keeping.Lock()
	defer r.keeping.Unlock()
	r.mu.Lock()
	next, current := r.next, r.current
	r.mu.Unlock()
	if next == nil {
		return errors.New("no key has been generated for the certificate: start the rotation again")
	}
	g := &given{Replaces: current[:], Certificate: cert, CA: ca, CAKey: caKey}
	if err := r.keep(g, next); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.given, r.next = g, nil
	return nil
}

// keep completes what was given by the certificate's key, and writes it to disk.
func (r *Ring) keep(g *given, of *ecdsa.PrivateKey) error {
	key, err := authority.KeyPEM(of)
	if err != nil {
		return err
	}
	g.Key = string(key)
	if err := g.load(); err != nil {
		return fmt.Errorf("the new certificate: %w", err)
	}
	text, err := json.MarshalIndent(g, "", "  ")
	if err != nil {
		return err
	}
	if err := durable.Replace(r.path, append(text, '\n')); err != nil {
		return fmt.Errorf("store the new certificate: %w", err)
	}
	return nil
}
