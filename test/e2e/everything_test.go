package e2e

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

// A configuration that uses every key, keyword and function of an earlier release still validates.
func TestOfferedWords(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(compatData + "everything.yaml")
	if err != nil {
		t.Fatal(err)
	}
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	config := replaceOnce(t, string(text), "/etc/aliases.db", filepath.Join(dir, "aliases.db"))
	testenv.SelfSignedCert(t, "relay1.example.com").Write(t, filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"))
	for name, text := range map[string]string{
		"quorumta.yaml": config, "aliases.db": "", "secrets": strings.Repeat("0123456789abcdef", 2) + "\n", "aliases": "a: b@corp.example\n",
		"postgres.dsn": "postgres://relay:x@db.example/mail\n", "mysql.dsn": "relay:x@tcp(db.example:3306)/mail\n",
		"signer.pem": string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: signer})),
		"zone":       "$ORIGIN corp.example.\n@ 3600 IN SOA ns. h. 1 1 1 1 1\n",
	} {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	err = errors.Join(err, os.Mkdir(filepath.Join(dir, "reports"), 0o700))
	if err != nil {
		t.Fatal(err)
	}
	must(t, "check", "--force", "--config", filepath.Join(dir, "quorumta.yaml")) // some entries exist only to show a key
}
