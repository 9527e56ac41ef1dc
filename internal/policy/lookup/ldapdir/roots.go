package ldapdir

import (
	"crypto/x509"
	"fmt"
	"os"
	"sync"
	"time"

	"quorumta/internal/system/textfile"
)

// roots caches the CA certificates from a file and reloads them when it changes, so that a CA can be renewed
// without a restart.
type roots struct {
	path string // "" for none

	mu      sync.Mutex
	pool    *x509.CertPool
	changed time.Time
	size    int64
}

// current returns the CA certificates, or nil if no file is configured. While the file is unreadable, the last
// loaded ones remain in use.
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
