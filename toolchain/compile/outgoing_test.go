package compile

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config"
)

// load loads a minimal configuration with more appended.
func load(t testing.TB, dir, more string) *config.File {
	t.Helper()
	for _, name := range []string{"ca.pem", "n1.pem", "n1.key"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(dir, "quorumta.yaml")
	const text = `node: n1
hostname: relay1.example.com
postmaster: postmaster@corp.example
cluster: {members: {n1: "127.0.0.1:7900"}, tls: {ca: ca.pem, cert: n1.pem, key: n1.key}}
routers: [{name: internet, mx: {}}]
`
	if err := os.WriteFile(path, []byte(text+more), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := config.Load(path, "")
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func writeKey(t *testing.T, path string, bits int, mode os.FileMode) {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, bits)
	if err != nil {
		t.Fatal(err)
	}
	block := &pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}
	if err := os.WriteFile(path, pem.EncodeToMemory(block), mode); err != nil {
		t.Fatal(err)
	}
}

func TestSRSAndBATVSecretsAreLoaded(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"two": "new\n\nold\n", "empty": "\n", "open": "x\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chmod(filepath.Join(dir, "open"), 0o644); err != nil {
		t.Fatal(err)
	}
	const text = "srs: {domain: srs.example, secret: two}\nbatv: {keys: {3: two}, key: 3}\n"
	r, err := ReturnPaths(load(t, dir, text))
	if err != nil {
		t.Fatal(err)
	}
	if len(r.SRS.Secrets) != 2 || string(r.SRS.Secrets[0]) != "new" || r.SRS.MaxAgeDays != 21 || r.SRS.HashLength != 4 || r.SRS.SHA1 ||
		string(r.BATV.Keys[3]) != "new" || r.BATV.Key != 3 || r.BATV.Days != 7 || r.Check != nil {
		t.Errorf("SRS, BATV = %+v, %+v; want the configured secrets and the defaults", r.SRS, r.BATV)
	}
	for change, want := range map[string]string{
		"secret: none": "6:36: cannot read the key", "secret: open": "chmod 600",
		"secret: empty": "the file contains no secret", "keys: {3: open}": "chmod 600",
	} {
		key, _, _ := strings.Cut(change, ":")
		_, after, _ := strings.Cut(text, key+":")
		end := strings.IndexByte(after, '}')
		old := key + ":" + after[:end]
		if key == "keys" {
			old += "}"
		}
		if _, err := ReturnPaths(load(t, dir, strings.Replace(text, old, change, 1))); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("CompileReturnPaths() with %s = %v, want an error with %q", change, err, want)
		}
	}
	if r, err := ReturnPaths(load(t, dir, "")); r != nil || err != nil {
		t.Errorf("CompileReturnPaths() without srs or batv = %v, %v; want nil, nil", r, err)
	}
}

// TestConstantKeyFilesAreValidatedOnLoad checks that their errors are reported with a position.
func TestConstantKeyFilesAreValidatedOnLoad(t *testing.T) {
	dir := t.TempDir()
	writeKey(t, filepath.Join(dir, "good.pem"), 2048, 0o600)
	writeKey(t, filepath.Join(dir, "open.pem"), 2048, 0o644)
	writeKey(t, filepath.Join(dir, "short.pem"), 1024, 0o600)
	for key, want := range map[string]string{
		`"good.pem"`:           ``,
		`from.domain + ".pem"`: ``, // known only per message
		`"` + filepath.Join(dir, "good.pem") + `"`: ``,
		`"none.pem"`:    `quorumta.yaml:6:41: cannot read the key`,
		`"open.pem"`:    `chmod 600`,
		`"short.pem"`:   ``, // check only warns
		`"../good.pem"`: `must not contain a ".." component`,
	} {
		f := load(t, dir, `dkim: [{name: x, selector: '"s"', key: '`+key+"'}]\n")
		_, err := Outgoing(f, NewSigningKeyCache(slog.New(slog.DiscardHandler)), nil)
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("Outgoing() with key %s = %v, want error text %q", key, err, want)
		}
	}
}
