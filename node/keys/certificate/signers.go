package certificate

import (
	"crypto/x509"
	"log/slog"
	"sync"
	"time"

	"quorumta/internal/system/filestamp"
	"quorumta/internal/system/textfile"
)

// clientCAs holds the CAs for client certificates. The file is reloaded when it changes, so removing a CA
// takes effect without a restart.
type clientCAs struct {
	file string
	log  *slog.Logger

	mu      sync.Mutex // guards all below
	pool    *x509.CertPool
	stamp   filestamp.Stamp
	checked time.Time
}

// newClientCAs loads the CAs in file.
func newClientCAs(file string, log *slog.Logger) (*clientCAs, error) {
	s := &clientCAs{file: file, log: log, checked: time.Now()}
	s.stamp, _ = filestamp.Stat(file) // Roots reports the error
	var err error
	s.pool, err = textfile.Roots(file)
	return s, err
}

// current returns the CA pool, reloading the file if it has changed.
func (s *clientCAs) current() *x509.CertPool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Sub(s.checked) < recheck {
		return s.pool
	}
	s.checked = now
	stamp, err := filestamp.Stat(s.file)
	if err == nil && stamp == s.stamp {
		return s.pool
	}
	var text []byte
	if err == nil {
		text, err = textfile.ReadPEM(s.file)
	}
	if err != nil {
		s.log.Error("failed to reload the client CA file; still using the previous CAs", "file", s.file, "error", err)
		return s.pool
	}
	s.pool, s.stamp = x509.NewCertPool(), stamp
	if s.pool.AppendCertsFromPEM(text) {
		s.log.Info("client CA file reloaded", "file", s.file)
	} else {
		s.log.Error("the client CA file contains no valid certificate; no client certificate can be verified", "file", s.file)
	}
	return s.pool
}
