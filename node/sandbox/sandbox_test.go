package sandbox

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/internal/fileutil"
)

func TestSandboxFollowsTheUnitAndItsDropIns(t *testing.T) {
	unit, err := os.ReadFile("../../deploy/quorumta.service")
	if err != nil {
		t.Fatal(err)
	}
	dir, original := t.TempDir(), unitDirs
	unitDirs = []string{dir}
	t.Cleanup(func() { unitDirs = original })
	install := func(name, text string) Unit {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		s, applies := installedUnit("/etc/quorumta/new.yaml")
		if _, elsewhere := installedUnit("/srv/trial/quorumta.yaml"); !applies || elsewhere {
			t.Fatalf("the unit applies to /etc/quorumta: %t, and to another directory: %t", applies, elsewhere)
		}
		if _, staged := installedUnit("/etc/quorumta/staged/quorumta.yaml"); !staged {
			t.Fatal("the unit does not apply to a staged configuration")
		}
		return s
	}
	expect := func(s Unit, want string) {
		t.Helper()
		var got []string
		for _, b := range s.BlockedPaths([]config.FileRef{
			{Path: "/etc/postfix/access", Kind: schema.File}, {Path: "/home/ann/.forward", Kind: schema.File}, {Path: "/tmp/milter", Kind: schema.Socket},
			{Path: "/var/mail", Kind: schema.Output}, {Path: "/var/vmail", Kind: schema.Output}, {Path: "/var/lib/quorumta/data", Kind: schema.Output},
		}) {
			got = append(got, b.Path)
		}
		if !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("blocked: %v, want %s", got, want)
		}
	}
	installed := install("quorumta.service", string(unit))
	for name, words := range PackagedUnit() {
		if !slices.Equal(words, installed[name]) {
			t.Errorf("%s is %v in packagedUnit, but %v in the unit file", name, words, installed[name])
		}
	}
	expect(installed, "/home/ann/.forward /tmp/milter /var/vmail")
	expect(install("quorumta.service.d/override.conf", "[Service]\nProtectHome=read-only\nReadWritePaths=/var/vmail\n"), "/tmp/milter")
}

// The advice for a socket or a log names its directory, in a form with which the service starts even if that is missing.
func TestSandboxAdviceNamesADirectory(t *testing.T) {
	for key, want := range map[string]string{"log.to": "=-/srv/missing,", "listeners[0].address": "=-/srv/missing,", "data": "=-/srv/missing/x,"} {
		got := PackagedUnit().BlockedPaths([]config.FileRef{{Key: key, Path: "/srv/missing/x", Kind: schema.Output}})
		if len(got) != 1 || !strings.Contains(got[0].Reason, "ReadWritePaths"+want) {
			t.Errorf("%s: %+v, want ReadWritePaths%s", key, got, want)
		}
	}
}

func TestSandboxHidesALink(t *testing.T) {
	dir := fileutil.ResolveSymlinks(t.TempDir())
	if err := os.Symlink("/etc/passwd", dir+"/link"); err != nil {
		t.Fatal(err)
	}
	if got := (Unit{"InaccessiblePaths": {dir}}).BlockedPaths([]config.FileRef{{Path: dir + "/link", Kind: schema.File}}); len(got) != 1 {
		t.Errorf("blocked: %v, want the link", got)
	}
}
