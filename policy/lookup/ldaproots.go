package lookup

import (
	"crypto/x509"
	"fmt"
	"sync"

	"quorumta/internal/fileutil"
	"quorumta/internal/textfile"
)

// rootCAs caches the CA certificates from a file and reloads them when it changes, so that a CA can be renewed
// without a restart.
type rootCAs struct {
	path string // "" for none
	// system supplies the certificates if none are configured.
	system textfile.SystemRoots

	mu    sync.Mutex
	pool  *x509.CertPool
	stamp fileutil.Stamp
}

// current returns the CA certificates, or nil if no file is configured. While the file is unreadable, the last
// loaded ones remain in use.
func (r *rootCAs) current() (*x509.CertPool, error) {
	if r.path == "" {
		return nil, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	stamp, err := fileutil.ReadStamp(r.path)
	if err == nil && r.pool != nil && stamp == r.stamp {
		return r.pool, nil
	}
	var pool *x509.CertPool
	if err == nil {
		pool, err = textfile.LoadRoots(r.path)
	}
	switch {
	case err == nil:
		r.pool = pool
		r.stamp = stamp
	case r.pool == nil:
		return nil, fmt.Errorf("cannot read the CA certificates: %w", err)
	}
	return r.pool, nil
}
