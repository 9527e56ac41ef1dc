package textfile

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"quorumta/internal/fileutil"
)

// bundleFiles and certificateDirs are the places where package x509 looks for the system's CAs on Linux.
var (
	bundleFiles = []string{
		"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem",
		"/etc/pki/tls/cacert.pem", "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "/etc/ssl/cert.pem",
	}
	certificateDirs = []string{"/etc/ssl/certs", "/etc/pki/tls/certs"}
)

// SystemRoots caches the system's CA certificates. Package x509 reads them only once per process, whereas this type
// reads them again when they have changed. The zero value is ready for use, and it is safe for concurrent use.
type SystemRoots struct {
	mu     sync.Mutex
	stamps []fileutil.Stamp
	pool   *x509.CertPool
}

// ReadSystemRoots is like SystemRoots.Pool without a cache, for occasional connections.
func ReadSystemRoots() *x509.CertPool { return new(SystemRoots).Pool() }

// Pool returns the current certificates, which must not be modified. It honors SSL_CERT_FILE and SSL_CERT_DIR. If it
// finds none, it returns nil, which makes package x509 use its own.
func (r *SystemRoots) Pool() *x509.CertPool {
	files := bundleFiles
	dirs := certificateDirs
	if file := os.Getenv("SSL_CERT_FILE"); file != "" {
		files = []string{file}
	}
	if list := os.Getenv("SSL_CERT_DIR"); list != "" {
		dirs = filepath.SplitList(list)
	}
	var stamps []fileutil.Stamp
	for _, path := range slices.Concat(files, dirs) {
		stamp, _ := fileutil.ReadStamp(path) // most of them do not exist
		stamps = append(stamps, stamp)
	}
	r.mu.Lock() // concurrent callers need the same result
	defer r.mu.Unlock()
	if r.pool == nil || !slices.Equal(stamps, r.stamps) {
		r.pool = readRoots(files, dirs)
		r.stamps = stamps
	}
	return r.pool
}

// readRoots returns the certificates in the first usable file and in all directories, or nil if there are none.
func readRoots(files, dirs []string) *x509.CertPool {
	pool := x509.NewCertPool()
	seen := map[fileutil.Stamp]bool{} // the directories hold several links to each file
	add := func(path string) bool {
		stamp, err := fileutil.ReadStamp(path)
		if err != nil || seen[stamp] {
			return false
		}
		seen[stamp] = true
		text, err := os.ReadFile(path)
		return err == nil && pool.AppendCertsFromPEM(text)
	}
	found := slices.ContainsFunc(files, add)
	for _, dir := range dirs {
		entries, _ := os.ReadDir(dir) // it need not exist
		for _, entry := range entries {
			found = add(filepath.Join(dir, entry.Name())) || found
		}
	}
	if !found {
		return nil
	}
	return pool
}
