package maildir

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"quorumta/delivery/transport/owner"
	"quorumta/internal/test/testenv"
)

// TestNotAsRoot: without a user nothing is written with root's rights. A mailbox is
// written by who has it or the folder above it, and by nobody where that is root.
func TestNotAsRoot(t *testing.T) {
	testenv.Root(t, "the node runs as root")
	dir := t.TempDir()
	b := boxes(t, dir, Quota{Bytes: 10_000})
	b.o.Owner = lookup(t, "")
	mailman := lookup(t, "mail")
	for _, d := range []string{"them.example", "them.example/joe", "them.example/old", "them.example/old/new", "them.example/old/cur", "them.example/old/tmp"} {
		if err := os.Mkdir(filepath.Join(dir, d), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chown(filepath.Join(dir, "them.example", "joe"), mailman.UID(), -1); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]owner.Owner{"anna": lookup(t, "nobody"), "old": lookup(t, "nobody"), "joe": mailman} {
		for range 2 {
			if res, err := send(t, b, message("x\r\n", name+"@them.example")); err != nil || codes(res) != "250 2.0.0" {
				t.Errorf("%s: %+v, %v", name, res, err)
			}
		}
		box := filepath.Join(dir, "them.example", name)
		for _, file := range append(files(t, filepath.Join(box, "new")), "../"+sizeFile) {
			info, err := os.Stat(filepath.Join(box, "new", file))
			if err != nil || int(info.Sys().(*syscall.Stat_t).Uid) != want.UID() {
				t.Errorf("%s: %s: %+v, %v", name, file, info, err)
			}
		}
	}
	// A link that a user has put in a mailbox's place, or above it, leads nowhere.
	link := filepath.Join(dir, "them.example", "link")
	if err := errors.Join(os.Symlink(filepath.Join(dir, "them.example", "joe"), link), os.Lchown(link, mailman.UID(), -1)); err != nil {
		t.Fatal(err)
	}
	if res, err := send(t, b, message("x\r\n", "link@them.example")); err != nil || codes(res) != "451 4.3.5" {
		t.Errorf("%+v, %v", res, err)
	}
}

// TestLinksLeadNowhere: whoever can put links into a mailbox has no mail written
// elsewhere, no file there changed, and holds nobody up.
func TestLinksLeadNowhere(t *testing.T) {
	for _, name := range []string{"tmp", "new", "cur", sizeFile, "pipe"} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			box, away := filepath.Join(dir, "them.example", "anna"), filepath.Join(dir, "away")
			for _, d := range []string{box, away} {
				if err := os.MkdirAll(d, 0o700); err != nil {
					t.Fatal(err)
				}
			}
			precious := filepath.Join(away, "precious")
			if err := os.WriteFile(precious, []byte("1000000S\n1 1\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			var err error
			switch name {
			case sizeFile:
				err = os.Symlink(precious, filepath.Join(box, name))
			case "pipe":
				err = syscall.Mkfifo(filepath.Join(box, sizeFile), 0o600)
			default:
				err = os.Symlink(away, filepath.Join(box, name))
			}
			if err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			res, err := send(t, boxes(t, dir, Quota{Bytes: 1_000_000}), message("x\r\n", "anna@them.example"))
			want := "451 4.3.0"
			if name == sizeFile || name == "pipe" { // it is counted anew, in a file of its own
				want = "250 2.0.0"
			}
			if err != nil || codes(res) != want || time.Since(began) > time.Minute {
				t.Errorf("%+v, %v", res, err)
			}
			text, err := os.ReadFile(precious)
			if names := files(t, away); err != nil || len(names) != 1 || string(text) != "1000000S\n1 1\n" {
				t.Errorf("elsewhere are %v: %q, %v", names, text, err)
			}
		})
	}
}

// TestMailboxThatIsALink: an administrator may have a mailbox stand elsewhere, and
// nobody else.
func TestMailboxThatIsALink(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	dir, away := t.TempDir(), t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "them.example"), 0o700); err != nil {
		t.Fatal(err)
	}
	box := filepath.Join(dir, "them.example", "anna")
	if err := os.Symlink(away, box); err != nil {
		t.Fatal(err)
	}
	for uid, want := range map[int]string{0: "250 2.0.0", lookup(t, "nobody").UID(): "451 4.3.5"} {
		if err := os.Lchown(box, uid, -1); err != nil {
			t.Fatal(err)
		}
		if res, err := send(t, boxes(t, dir, Quota{}), message("x\r\n", "anna@them.example")); err != nil || codes(res) != want {
			t.Errorf("a link of %d: %+v, %v", uid, res, err)
		}
	}
}
