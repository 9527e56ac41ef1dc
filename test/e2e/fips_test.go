package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/bench/harness"
)

// check names the settings that need unapproved algorithms. With fips140=only they are errors, because the node
// would otherwise accept mail that it cannot deliver.
func TestCheckInFIPSMode(t *testing.T) {
	t.Parallel()
	c, err := newCluster(t, harness.ClusterOptions{Binary: binary, Dir: filepath.Join(t.TempDir(), "cluster"), Nodes: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	path := c.Nodes[0].Config
	base, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(filepath.Dir(path), name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	check := func(mode string) (string, error) {
		cmd := exec.CommandContext(t.Context(), binary, "check", "--config", path)
		cmd.Env = append(os.Environ(), "GODEBUG=fips140="+mode)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	write("secret", "short\n")
	write("hashes", "ann: {SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\nbob: $1$salt$"+strings.Repeat("a", 22)+"\ncarl: $2b$04$"+strings.Repeat("a", 53)+"\n")
	const logins = "lookups: [{name: hashes, file: hashes}]\nlogins: [{name: people, password: lookups.hashes.get(login)}]\n"
	write(filepath.Base(path), string(base)+logins)
	if out, _ := check("only"); !strings.Contains(out, "hashes:1: GODEBUG=fips140=only does not allow SHA-1") || !strings.Contains(out, "does not allow MD5") {
		t.Errorf("check with fips140=only does not name the unusable hashes:\n%s", out)
	}
	write(filepath.Base(path), string(base)+logins+`batv: {keys: {1: secret}, key: 1}
srs: {domain: srs.corp.example, secret: secret, hash: sha1}
transports: [{name: old, smtp: {tls: {ciphers: [TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256]}, auth: {user: a, password_file: secret, mechanisms: [SCRAM-SHA-1]}}}]
`)
	for mode, want := range map[string]struct {
		text  string
		count int
	}{"off": {"FIPS 140-3", 0}, "on": {"FIPS 140-3 mode does not approve", 8}, "only": {"fips140=only does not allow", 5}} {
		if out, err := check(mode); strings.Count(out, want.text) != want.count || (err != nil) != (mode == "only") {
			t.Errorf("check with fips140=%s: %v, want %d lines with %q:\n%s", mode, err, want.count, want.text, out)
		}
	}
}
