package textfile_test

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"

	"quorumta/internal/testenv"
	"quorumta/internal/textfile"
)

func TestSystemRootsFollowTheBundle(t *testing.T) {
	dir := t.TempDir()
	bundle := filepath.Join(dir, "bundle.pem")
	t.Setenv("SSL_CERT_FILE", bundle)
	t.Setenv("SSL_CERT_DIR", filepath.Join(dir, "missing"))
	var roots textfile.SystemRoots
	if roots.Pool() != nil {
		t.Error("there are roots without a bundle")
	}
	authorities := []*testenv.Cert{testenv.NewCA(t), testenv.NewCA(t)}
	for _, installed := range authorities {
		installed.Write(t, bundle+".new", filepath.Join(dir, "key.pem"))
		if err := os.Rename(bundle+".new", bundle); err != nil {
			t.Fatal(err)
		}
		for i, ca := range authorities {
			_, err := ca.Issue(t, "hop.example").Leaf.Verify(x509.VerifyOptions{Roots: roots.Pool()})
			if (err == nil) != (ca == installed) {
				t.Errorf("CA %d is installed: %t, but verification returns %v", i, ca == installed, err)
			}
		}
	}
}
