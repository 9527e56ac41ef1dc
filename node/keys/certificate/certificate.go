// Package certificate has what a node shows: the certificate by which the others know it, and
// those that mail clients see.
package certificate

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"quorumta/internal/system/textfile"
)

// Certificate is a key pair that is read again when its files have changed: a
// renewed certificate needs no restart.
type Certificate struct {
	certFile, keyFile string
	log               *slog.Logger
	// Instead says what counts in the place of the files' pair; nil: that itself.
	Instead func(*tls.Certificate) *tls.Certificate
	// issued is the pair of a certificate that has no files; nil: it has some.
	issued func() *tls.Certificate

	mu      sync.Mutex // guards all below
	pair    *tls.Certificate
	stamp   [2]time.Time
	checked time.Time
}

// recheck is how often the files are looked at.
const recheck = 10 * time.Second

// New reads a certificate and its key.
func New(certFile, keyFile string, log *slog.Logger) (*Certificate, error) {
	c := &Certificate{certFile: certFile, keyFile: keyFile, log: log}
	stamp, err := c.stat()
	if err != nil {
		return nil, err
	}
	return c, c.loadLocked(stamp)
}

// Get returns the pair that counts.
func (c *Certificate) Get() *tls.Certificate {
	if c.issued != nil {
		return c.issued()
	}
	if c.Instead != nil {
		return c.Instead(c.read())
	}
	return c.read()
}

// Fresh is Get by the files as they are at this moment.
func (c *Certificate) Fresh() *tls.Certificate {
	c.mu.Lock()
	c.checked = time.Time{}
	c.mu.Unlock()
	return c.Get()
}

// read returns the pair as the files have it, or the last good one.
func (c *Certificate) read() *tls.Certificate {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if now.Sub(c.checked) < recheck {
		return c.pair
	}
	c.checked = now
	stamp, err := c.stat()
	if err == nil && stamp != c.stamp {
		err = c.loadLocked(stamp)
		if err == nil {
			c.log.Info("certificate reloaded", "file", c.certFile, "expires", c.pair.Leaf.NotAfter)
		}
	}
	if err != nil {
		c.log.Error("failed to reload certificate; still using the previous one", "file", c.certFile, "error", err)
	}
	return c.pair
}

func (c *Certificate) stat() (stamp [2]time.Time, err error) {
	for i, name := range []string{c.certFile, c.keyFile} {
		info, err := os.Stat(name)
		if err != nil {
			return stamp, fmt.Errorf("load certificate: %w", err)
		}
		stamp[i] = info.ModTime()
	}
	return stamp, nil
}

func (c *Certificate) loadLocked(stamp [2]time.Time) error {
	pair, err := textfile.KeyPair(c.certFile, c.keyFile)
	if err != nil {
		return fmt.Errorf("load certificate: %w", err)
	}
	c.pair, c.stamp, c.checked = &pair, stamp, time.Now()
	return nil
}

// Expires is when the certificate ends.
func (c *Certificate) Expires() time.Time { return c.Get().Leaf.NotAfter }

// server serves the certificate to whoever asks.
func (c *Certificate) server() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return c.Get(), nil
		},
	}
}

// Mutual is for both sides of a connection inside the cluster: each shows a
// certificate of the cluster's CA.
func (c *Certificate) Mutual(caFile string) (*tls.Config, error) {
	pool, err := textfile.Roots(caFile)
	if err != nil {
		return nil, fmt.Errorf("load cluster CA: %w", err)
	}
	config := c.server()
	config.MinVersion = tls.VersionTLS13
	config.ClientAuth = tls.RequireAndVerifyClientCert
	config.ClientCAs, config.RootCAs = pool, pool
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return c.Get(), nil
	}
	return config, nil
}
