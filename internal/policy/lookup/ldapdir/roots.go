package ldapdir

import (
	"crypto/x509"
	"fmt"
	"os"
	"sync"
	"time"

	"quorumta/internal/system/textfile"
)

// roots are certificates in a file, which is read again when it has changed: a
// CA is renewed while the node runs.
type roots struct {
	path string // "" for none

	mu      sync.Mutex
	pool    *x509.CertPool
	changed time.Time
	size    int64
}

// current are the roots; nil for those of the settings. While the file cannot be
// read the last ones stay.
func (r *roots) current() (*x509.CertPool, error) {
	if r.path == "" {
		return nil, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	info, err := os.Stat(r.path)
	if err == nil && r.pool != nil && info.ModTime().Equal(r.changed) && info.Size() == r.size {
		return r.pool, nil
	}
	var pool *x509.CertPool
	if err == nil {
		pool, err = textfile.Roots(r.path)
	}
	switch {
	case err == nil:
		r.pool, r.changed, r.size = pool, info.ModTime(), info.Size()
	case r.pool == nil:
		return nil, fmt.Errorf("cannot read the CA certificates: %w", err)
	}
	return r.pool, nil
}
