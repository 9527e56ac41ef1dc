package certs

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"quorumta/internal/fileutil"
	"quorumta/internal/textfile"
)

// Certificate is a key pair that is reloaded when its files change, so renewal needs no restart.
type Certificate struct {
	log *slog.Logger
	// Substitute, if not nil, may substitute another pair for the one in the files.
	Substitute func(*tls.Certificate) *tls.Certificate
	// issued supplies the pair of a certificate that has no files.
	issued func() *tls.Certificate

	mu                sync.Mutex // guards all below
	certFile, keyFile string
	pair              *tls.Certificate
	stamp             [2]fileutil.Stamp
	checkedAt         time.Time
}

// recheckInterval is the minimum interval between checks of the files.
const recheckInterval = 10 * time.Second

// Load loads a certificate and its key.
func Load(certFile, keyFile string, log *slog.Logger) (*Certificate, error) {
	c := &Certificate{certFile: certFile, keyFile: keyFile, log: log}
	stamp, err := c.stamps()
	if err != nil {
		return nil, err
	}
	return c, c.loadLocked(stamp)
}

// Get returns the current key pair.
func (c *Certificate) Get() *tls.Certificate {
	if c.issued != nil {
		return c.issued()
	}
	if c.Substitute != nil {
		return c.Substitute(c.loadIfChanged())
	}
	return c.loadIfChanged()
}

// Refresh is like Get, but checks the files immediately.
func (c *Certificate) Refresh() *tls.Certificate {
	c.mu.Lock()
	c.checkedAt = time.Time{}
	c.mu.Unlock()
	return c.Get()
}

// switchFiles makes c follow other files from now on. If they cannot be loaded, nothing changes.
func (c *Certificate) switchFiles(certFile, keyFile string) error {
	if c.usesFiles(certFile, keyFile) {
		return nil
	}
	next, err := Load(certFile, keyFile, c.log)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !next.pair.Leaf.Equal(c.pair.Leaf) {
		c.log.Info("certificate reloaded", "file", certFile, "expires", next.pair.Leaf.NotAfter)
	}
	c.certFile = certFile
	c.keyFile = keyFile
	c.pair = next.pair
	c.stamp = next.stamp
	c.checkedAt = next.checkedAt
	return nil
}

// files returns the paths of the certificate and its key.
func (c *Certificate) files() (certFile, keyFile string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.certFile, c.keyFile
}

// usesFiles reports whether c follows these files.
func (c *Certificate) usesFiles(certFile, keyFile string) bool {
	cert, key := c.files()
	return cert == certFile && key == keyFile
}

// loadIfChanged returns the pair from the files, or the last good one if reloading fails.
func (c *Certificate) loadIfChanged() *tls.Certificate {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if now.Sub(c.checkedAt) < recheckInterval {
		return c.pair
	}
	c.checkedAt = now
	stamp, err := c.stamps()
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

// stamps returns the stamps of the certificate and key files.
func (c *Certificate) stamps() (stamp [2]fileutil.Stamp, err error) {
	for i, name := range []string{c.certFile, c.keyFile} {
		stamp[i], err = fileutil.ReadStamp(name)
		if err != nil {
			return stamp, fmt.Errorf("cannot load the certificate: %w", err)
		}
	}
	return stamp, nil
}

// loadLocked loads the pair and records its stamps.
func (c *Certificate) loadLocked(stamp [2]fileutil.Stamp) error {
	pair, err := textfile.LoadKeyPair(c.certFile, c.keyFile)
	if err != nil {
		return fmt.Errorf("cannot load the certificate: %w", err)
	}
	c.pair = &pair
	c.stamp = stamp
	c.checkedAt = time.Now()
	return nil
}

// Expires returns the expiry time of the current certificate.
func (c *Certificate) Expires() time.Time { return c.Get().Leaf.NotAfter }

// serverConfig returns a TLS server configuration that presents the current certificate.
func (c *Certificate) serverConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return c.Get(), nil
		},
	}
}

// MutualTLSConfig returns the TLS configuration for both sides of a cluster connection. Each side must present a
// certificate from the CA in caFile.
func (c *Certificate) MutualTLSConfig(caFile string) (*tls.Config, error) {
	pool, err := textfile.LoadRoots(caFile)
	if err != nil {
		return nil, fmt.Errorf("cannot load the cluster CA: %w", err)
	}
	config := c.serverConfig()
	config.MinVersion = tls.VersionTLS13
	config.ClientAuth = tls.RequireAndVerifyClientCert
	config.ClientCAs = pool
	config.RootCAs = pool
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return c.Get(), nil
	}
	return config, nil
}
