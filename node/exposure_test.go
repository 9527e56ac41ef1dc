package node

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"quorumta/config"
	"quorumta/smtp/rules"
	"quorumta/toolchain/compile"
)

func TestOpenRelayCheckIsRepeatedOnlyAfterAChange(t *testing.T) {
	dir := t.TempDir()
	f := &config.File{Lookups: []config.Lookup{
		{Dir: filepath.Join(dir, "folder")},
		{File: filepath.Join(dir, "${domain}.txt")},
	}}
	if err := os.MkdirAll(filepath.Join(dir, "folder", "sub"), 0o700); err != nil {
		t.Fatal(err)
	}
	checks := 0
	cache := exposureCache{find: func(*config.File, *rules.Clients) []relayExposure {
		checks++
		return nil
	}}
	clients, now := &rules.Clients{}, time.Now()
	var tables []compile.TableVersion
	expectOneCheck := func(change string) {
		checks = 0
		for range 5 {
			now = now.Add(time.Hour)
			cache.get(f, clients, tables, now)
		}
		if checks != 1 {
			t.Errorf("%d checks after %s, want 1", checks, change)
		}
	}
	expectOneCheck("the start")
	clients = &rules.Clients{}
	expectOneCheck("a reload")
	tables = []compile.TableVersion{{}}
	expectOneCheck("a change of the table versions")
	for i, name := range []string{"folder/sub/key", "folder/sub/key", "a.example.txt"} {
		if err := os.WriteFile(filepath.Join(dir, name), make([]byte, i), 0o600); err != nil {
			t.Fatal(err)
		}
		expectOneCheck("writing " + name)
	}
}
