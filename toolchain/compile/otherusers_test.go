package compile

import (
	"os"
	"os/user"
	"strings"
	"testing"

	"quorumta/internal/runas"
)

// TestTransportsForOtherUsersRequireRoot checks that only an unprivileged process gets errors for them.
func TestTransportsForOtherUsersRequireRoot(t *testing.T) {
	other := "nobody"
	if me, err := user.Current(); err == nil && me.Username == other {
		other = "daemon"
	}
	f := load(t, t.TempDir(), strings.ReplaceAll(`transports:
  - {name: a, maildir: {path: '"/m"', user: OTHER}}
  - {name: b, pipe: {command: [/bin/true], user: OTHER}}
  - {name: c, lmtp: {}}
`, "OTHER", other))
	if _, err := Transports(f); err != nil {
		t.Errorf("Transports() = %v, want nil regardless of privileges", err)
	}
	found := CheckTransportUsers(f, runas.User.String)
	if os.Geteuid() == 0 {
		if len(found) > 0 {
			t.Errorf("CheckTransportUsers() as root = %v, want none", found)
		}
		return
	}
	if len(found) != 2 || !strings.Contains(found.Error(), "user "+other) {
		t.Errorf("CheckTransportUsers() without root = %v, want 2 errors about user %s", found, other)
	}
}
