package config

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestAdminSocketMustNotReplaceFile checks that only a socket may already exist at the admin socket's path.
func TestAdminSocketMustNotReplaceFile(t *testing.T) {
	dir := t.TempDir()
	for name, fine := range map[string]bool{"file": false, "folder": false, "socket": true, "nothing": true} {
		path := filepath.Join(dir, name)
		var err error
		switch name {
		case "file":
			err = os.WriteFile(path, []byte("precious"), 0o600)
		case "folder":
			err = os.Mkdir(path, 0o700)
		case "socket":
			var l net.Listener
			if l, err = net.Listen("unix", path); err == nil {
				defer l.Close()
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		_, err = Load(writeConfig(t, strings.Replace(example, "/run/quorumta/admin.sock", path, 1)), "")
		if text := strings.Contains(fmt.Sprint(err), "already exists and is not a socket"); text == fine {
			t.Errorf("Load() with %s at the socket path = %v, want success: %t", name, err, fine)
		}
	}
}

// TestPathsAreRelativeToTheFile covers the keys whose values are not always paths.
func TestPathsAreRelativeToTheFile(t *testing.T) {
	text := strings.Replace(example, "log: {format: json, level: debug}", "log: {to: relay.log}", 1)
	path := writeConfig(t, strings.Replace(text, "transports:", "transports:\n  - {name: relative, lmtp: {socket: run/lmtp}}", 1))
	f, err := Load(path, "")
	if err != nil {
		t.Fatal(err)
	}
	dir, socket := filepath.Dir(path), ""
	for _, x := range f.Transports {
		if x.LMTP != nil && x.Name == "relative" {
			socket = x.LMTP.Socket
		}
	}
	if f.Log.To != filepath.Join(dir, "relay.log") || socket != filepath.Join(dir, "run/lmtp") {
		t.Errorf("log.to, LMTP socket = %s, %s; want both in the configuration directory", f.Log.To, socket)
	}
}
