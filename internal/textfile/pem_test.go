package textfile

import (
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

// pair is a certificate with its key.
type pair struct{ cert, key, der string }

func newPair(t *testing.T, name string) pair {
	t.Helper()
	cert := testenv.NewCert(t, testenv.CertSpec{CommonName: name})
	return pair{string(cert.CertPEM), string(cert.KeyPEM), string(cert.Leaf.Raw)}
}

func TestKeyPairLoadsOrExplainsError(t *testing.T) {
	dir := t.TempDir()
	cert, key := filepath.Join(dir, "mx.pem"), filepath.Join(dir, "mx.key")
	mine, other := newPair(t, "mx"), newPair(t, "other")
	locked := string(pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: []byte("who knows")}))
	for name, x := range map[string]struct {
		cert, key string
		chain     int
		problem   string // "" for none
	}{
		"as it should be":       {mine.cert, mine.key, 1, ""},
		"byte-order marks":      {"\uFEFF" + mine.cert + "\uFEFF" + other.cert, "\uFEFF" + mine.key, 2, ""},
		"joined without an end": {strings.TrimSpace(mine.cert) + other.cert, mine.key, 2, ""},
		"Windows' line ends":    {strings.ReplaceAll(mine.cert, "\n", "\r\n"), mine.key, 1, ""},
		"notes in a code page":  {"Aussteller: B\xfcro\n" + mine.cert, mine.key, 1, ""},
		"the wrong order": {
			other.cert + mine.cert, mine.key, 0, cert + ": the key " + key + " matches certificate number 2 in this file; put that certificate first",
		},
		"another key": {mine.cert, other.key, 0, "cannot use the certificate " + cert + " with the key " + key},
		"the wrong way round": {
			mine.key, mine.cert, 0, cert + ": the file contains a private key but no certificate: check whether cert and key are swapped",
		},
		"twice the certificate": {mine.cert, mine.cert, 0, key + ": the file contains a certificate but no private key"},
		"a passphrase":          {mine.cert, locked, 0, key + ": the private key is encrypted"},
		"DER":                   {mine.der, mine.key, 0, cert + ": the file is in DER format: convert it with openssl x509 -inform der"},
		"an empty file":         {"", mine.key, 0, cert + ": the file contains no PEM certificate"},
		"cut off":               {mine.cert[:200], mine.key, 0, "a BEGIN line has no matching END line"},
	} {
		t.Run(name, func(t *testing.T) {
			for path, text := range map[string]string{cert: x.cert, key: x.key} {
				if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			got, err := LoadKeyPair(cert, key)
			if x.problem == "" {
				if err != nil || len(got.Certificate) != x.chain {
					t.Errorf("KeyPair() = %d certificates, %v; want %d", len(got.Certificate), err, x.chain)
				}
			} else if err == nil || !strings.Contains(err.Error(), x.problem) {
				t.Errorf("KeyPair() = %v, want an error containing %q", err, x.problem)
			}
		})
	}
}

func TestRootsReadsConcatenatedCertificates(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ca.pem")
	one, two := newPair(t, "one"), newPair(t, "two")
	for text, problem := range map[string]string{
		"\uFEFF" + strings.TrimSpace(one.cert) + "\uFEFF" + two.cert: "",
		one.key: "the file contains a private key but no certificate",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		pool, err := LoadRoots(path)
		if problem != "" {
			if err == nil || !strings.Contains(err.Error(), problem) {
				t.Errorf("Roots() = %v, want an error containing %q", err, problem)
			}
			continue
		}
		want := x509.NewCertPool()
		want.AppendCertsFromPEM([]byte(one.cert + two.cert))
		if err != nil || !pool.Equal(want) {
			t.Errorf("Roots() returned error %v, want both certificates", err)
		}
	}
}
