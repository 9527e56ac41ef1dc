package certs

import (
	"crypto/x509"
	"log/slog"
	"sync"
	"time"

	"quorumta/internal/fileutil"
	"quorumta/internal/textfile"
)

// clientCAs holds the CAs for client certificates. The file is reloaded when it changes, so removing a CA
// takes effect without a restart.
type clientCAs struct {
	file string
	log  *slog.Logger

	mu        sync.Mutex // guards all below
	pool      *x509.CertPool
	stamp     fileutil.Stamp
	checkedAt time.Time
}

// newClientCAs loads the CAs in file.
func newClientCAs(file string, log *slog.Logger) (*clientCAs, error) {
	s := &clientCAs{file: file, log: log, checkedAt: time.Now()}
	s.stamp, _ = fileutil.ReadStamp(file) // Roots reports the error
	var err error
	s.pool, err = textfile.LoadRoots(file)
	return s, err
}

// current returns the CA pool, reloading the file if it has changed.
func (c *clientCAs) current() *x509.CertPool {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if now.Sub(c.checkedAt) < recheckInterval {
		return c.pool
	}
	c.checkedAt = now
	stamp, err := fileutil.ReadStamp(c.file)
	if err == nil && stamp == c.stamp {
		return c.pool
	}
	var text []byte
	if err == nil {
		text, err = textfile.ReadPEM(c.file)
	}
	if err != nil {
		c.log.Error("failed to reload the client CA file; still using the previous CAs", "file", c.file, "error", err)
		return c.pool
	}
	c.pool = x509.NewCertPool()
	c.stamp = stamp
	if c.pool.AppendCertsFromPEM(text) {
		c.log.Info("client CA file reloaded", "file", c.file)
	} else {
		c.log.Error("the client CA file contains no valid certificate; no client certificate can be verified", "file", c.file)
	}
	return c.pool
}
