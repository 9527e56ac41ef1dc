package local

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"quorumta/internal/runas"
	"quorumta/internal/testenv"
)

// A mailbox is written as its owner or its parent's owner, or as nobody if that is root.
func TestMailIsNeverWrittenAsRootByDefault(t *testing.T) {
	testenv.RequireRoot(t, "the node runs as root")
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
	for name, want := range map[string]runas.User{"anna": lookup(t, "nobody"), "old": lookup(t, "nobody"), "joe": mailman} {
		for range 2 {
			if res, err := send(t, b, message("x\r\n", name+"@them.example")); err != nil || codes(res) != "250 2.0.0" {
				t.Errorf("%s: Send() = %+v, %v, want 250 2.0.0", name, res, err)
			}
		}
		box := filepath.Join(dir, "them.example", name)
		for _, file := range append(files(t, filepath.Join(box, "new")), "../"+sizeFile) {
			info, err := os.Stat(filepath.Join(box, "new", file))
			if err != nil || int(info.Sys().(*syscall.Stat_t).Uid) != want.UID() {
				t.Errorf("%s: Stat(%s) = %+v, %v, want owner %s", name, file, info, err, want)
			}
		}
	}
	// A symbolic link that a user put in place of a mailbox is not followed.
	link := filepath.Join(dir, "them.example", "link")
	if err := errors.Join(os.Symlink(filepath.Join(dir, "them.example", "joe"), link), os.Lchown(link, mailman.UID(), -1)); err != nil {
		t.Fatal(err)
	}
	if res, err := send(t, b, message("x\r\n", "link@them.example")); err != nil || codes(res) != "451 4.3.5" {
		t.Errorf("Send() to a user's link = %+v, %v, want 451 4.3.5", res, err)
	}
}

// A planted link or FIFO must not redirect mail, modify another file or block delivery.
func TestLinksInsideMailboxAreNotFollowed(t *testing.T) {
	for _, name := range []string{"tmp", "new", "cur", sizeFile, "pipe"} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			box, outside := filepath.Join(dir, "them.example", "anna"), filepath.Join(dir, "away")
			for _, d := range []string{box, outside} {
				if err := os.MkdirAll(d, 0o700); err != nil {
					t.Fatal(err)
				}
			}
			precious := filepath.Join(outside, "precious")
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
				err = os.Symlink(outside, filepath.Join(box, name))
			}
			if err != nil {
				t.Fatal(err)
			}
			start := time.Now()
			res, err := send(t, boxes(t, dir, Quota{Bytes: 1_000_000}), message("x\r\n", "anna@them.example"))
			want := "451 4.3.0"
			if name == sizeFile || name == "pipe" { // the size file is recalculated and replaced
				want = "250 2.0.0"
			}
			if err != nil || codes(res) != want || time.Since(start) > time.Minute {
				t.Errorf("Send() = %+v, %v, want %s promptly", res, err, want)
			}
			text, err := os.ReadFile(precious)
			if names := files(t, outside); err != nil || len(names) != 1 || string(text) != "1000000S\n1 1\n" {
				t.Errorf("link target has files %v and content %q, %v, want it untouched", names, text, err)
			}
		})
	}
}

func TestOnlyRootOwnedMailboxLinkIsFollowed(t *testing.T) {
	testenv.RequireRoot(t, "it creates links owned by different users")
	dir, outside := t.TempDir(), t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "them.example"), 0o700); err != nil {
		t.Fatal(err)
	}
	box := filepath.Join(dir, "them.example", "anna")
	if err := os.Symlink(outside, box); err != nil {
		t.Fatal(err)
	}
	for uid, want := range map[int]string{0: "250 2.0.0", lookup(t, "nobody").UID(): "451 4.3.5"} {
		if err := os.Lchown(box, uid, -1); err != nil {
			t.Fatal(err)
		}
		if res, err := send(t, boxes(t, dir, Quota{}), message("x\r\n", "anna@them.example")); err != nil || codes(res) != want {
			t.Errorf("link owned by UID %d: Send() = %+v, %v, want %s", uid, res, err, want)
		}
	}
}
