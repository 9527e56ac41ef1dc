package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"quorumta/config/value"
)

// own2 is the node-specific part of a second node's configuration.
const own2 = `node: n2
hostname: relay2.example.com
data: data
cluster:
  listen: 10.0.0.2:7900
  members: {n1: 10.0.0.1:7900, n2: 10.0.0.2:7900}
  tls: {ca: ca.pem, cert: n1.pem, key: n1.key}
listeners: [{name: mx, address: ":25"}]
`

func TestSharedPartLoadsOnAnotherNode(t *testing.T) {
	first, err := Load(writeConfig(t, example), "")
	if err != nil {
		t.Fatal(err)
	}
	shared, err := first.MarshalShared()
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(shared), "relay1") || strings.Contains(string(shared), "7900") {
		t.Errorf("Shared() contains node-specific settings:\n%s", shared)
	}
	second, err := Load(writeConfig(t, own2+string(shared)), "")
	if err != nil {
		t.Fatalf("Load() = %v, want nil for\n%s", err, own2+string(shared))
	}
	differ := cmpopts.IgnoreFields(File{}, "Node", "Hostname", "DataDir", "Cluster", "Admin", "TLS", "Certificates", "Listeners")
	unexported := cmpopts.IgnoreUnexported(File{})
	prefixes := cmp.Comparer(func(a, b value.Prefix) bool { return a == b })
	if d := cmp.Diff(first, second, differ, unexported, prefixes); d != "" {
		t.Errorf("the shared settings differ on n2:\n%s", d)
	}
}

func TestCAKeyMustBePrivate(t *testing.T) {
	path := writeConfig(t, strings.Replace(example, "key: n1.key}", "key: n1.key, ca_key: ca.key}", 1))
	key := filepath.Join(filepath.Dir(path), "ca.key")
	if err := os.WriteFile(key, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(path, ""); err == nil || !strings.Contains(err.Error(), "chmod 600") {
		t.Errorf("Load() with a world-readable CA key = %v, want a permissions error", err)
	}
	if err := os.Chmod(key, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := Load(path, "")
	if err != nil || f.Cluster.TLS.CAKey != key {
		t.Errorf("Load() = %v, %v; want the absolute path of the CA key", f, err)
	}
}
