package submit

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

func newMessage(to ...string) *Message {
	r := strings.NewReader("Subject: x\r\n\r\ntext\r\n")
	return &Message{ID: "x1", At: time.Unix(1e9, 0).UTC(), From: "ann", To: to, Content: io.NewSectionReader(r, 0, r.Size())}
}

func names(t *testing.T, f DropDir) []string {
	t.Helper()
	list, err := f.Names()
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func put(t *testing.T, f DropDir, m *Message) string {
	t.Helper()
	before := names(t, f)
	if err := f.Put(m); err != nil {
		t.Fatal(err)
	}
	for _, name := range names(t, f) {
		if !slices.Contains(before, name) {
			return name
		}
	}
	t.Fatal("Put() created no new file")
	return ""
}

func TestPutAndOpen(t *testing.T) {
	f := DropDir(t.TempDir())
	m := newMessage("bob", "carol")
	m.Notify = "NEVER"
	w, err := f.Open(put(t, f, m), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	text, err := io.ReadAll(w.Content)
	if err != nil || string(text) != "Subject: x\r\n\r\ntext\r\n" {
		t.Errorf("content = %q, %v; want the stored text", text, err)
	}
	if w.ID != "x1" || !w.At.Equal(m.At) || w.From != "ann" || !slices.Equal(w.To, m.To) || w.Notify != "NEVER" || int(w.Owner) != os.Getuid() {
		t.Errorf("Open() = %+v, want the stored envelope and this process's UID", w)
	}
	if all, _ := os.ReadDir(string(f)); len(all) != 1 {
		t.Errorf("directory contains %v, want only the message file", all)
	}
	if err := DropDir(filepath.Join(string(f), "none")).Put(m); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Put() into a missing directory = %v, want ErrNotExist", err)
	}
}

// TestInvalidFilesAreNotForwarded covers links, special files and malformed content.
func TestInvalidFilesAreNotForwarded(t *testing.T) {
	f := DropDir(t.TempDir())
	good := filepath.Join(string(f), put(t, f, newMessage("bob")))
	at := func(c string) string { return filepath.Join(string(f), strings.Repeat(c, 26)) }
	text, err := os.ReadFile(good)
	if err != nil {
		t.Fatal(err)
	}
	outside := filepath.Join(t.TempDir(), "outside")
	err = errors.Join(
		os.WriteFile(outside, text, 0o600),
		os.Symlink(outside, at("a")), os.Link(outside, at("b")), syscall.Mkfifo(at("c"), 0o666), os.Mkdir(at("d"), 0o777),
		os.WriteFile(at("e"), nil, 0o666), os.WriteFile(at("f"), text[:len(text)-1], 0o666), os.WriteFile(at("g"), append(text, 'x'), 0o666),
		os.WriteFile(at("h"), []byte("{\"size\":-1}\n"), 0o666), os.WriteFile(filepath.Join(string(f), "."+strings.Repeat("i", 26)), text, 0o666),
	)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range "abcdefgh" {
		if w, err := f.Open(strings.Repeat(string(c), 26), nil); !errors.Is(err, ErrNotMessageFile) {
			t.Errorf("Open() of file %c = %+v, %v; want ErrNoMessage", c, w, err)
		}
	}
	node := &smtptest.FakeNode{MaxRecipients: 9}
	fw := forwarder(t, f, node)
	if left, err := fw.Once(t.Context()); left != 0 || err != nil || len(node.Messages()) != 1 || len(names(t, f)) != 0 {
		t.Errorf("Once() = %d, %v with %d sent and files %v; want 0, nil, 1 sent and no files", left, err, len(node.Messages()), names(t, f))
	}
}

// forwarder returns a Forwarder that submits to n. A nil node is down.
func forwarder(t *testing.T, f DropDir, n *smtptest.FakeNode) *Forwarder {
	t.Helper()
	address := ""
	if n != nil {
		address, _ = n.Start(t, "tcp", "127.0.0.1:0")
	}
	s := &Sender{Host: "h.example", Nodes: []Node{{Name: "n1", Dial: func(ctx context.Context) (net.Conn, error) {
		if address == "" {
			return nil, errors.New("down")
		}
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}}}}
	return &Forwarder{Dir: f, Sender: func(uint32) *Sender { return s }, Log: slog.New(slog.DiscardHandler)}
}

func TestMessagesAreForwardedOnceNodeIsUp(t *testing.T) {
	f := DropDir(t.TempDir())
	for range 20 {
		put(t, f, newMessage("bob"))
	}
	if left, err := forwarder(t, f, nil).Once(t.Context()); left == 0 || err == nil || len(names(t, f)) != 20 {
		t.Errorf("Once() without a node = %d, %v with %d files; want an error and 20 files", left, err, len(names(t, f)))
	}
	node := &smtptest.FakeNode{MaxRecipients: 9}
	fw := forwarder(t, f, node)
	for range 2 {
		if left, err := fw.Once(t.Context()); left != 0 || err != nil || len(names(t, f)) != 0 {
			t.Errorf("Once() = %d, %v; want 0, nil and an empty directory", left, err)
		}
	}
	if n := len(node.Messages()); n != 20 {
		t.Errorf("the node received %d messages, want 20", n)
	}
	if !strings.Contains(node.Messages()[0].Text, "Message-ID: <x1@h.example>") {
		t.Errorf("message = %s, want Message-ID x1@h.example", node.Messages()[0].Text)
	}
}

// TestAccountsDoNotWaitForEachOther checks that one account's mail is forwarded while another's connections
// fail or hang.
func TestAccountsDoNotWaitForEachOther(t *testing.T) {
	f := DropDir(t.TempDir())
	release := func(owner uint32, count int) {
		for range count {
			if err := f.writeMessage(fileHeader{Message: *newMessage("bob"), Owner: &owner}); err != nil {
				t.Fatal(err)
			}
		}
	}
	release(2001, 100)
	node := &smtptest.FakeNode{MaxRecipients: 9}
	address, _ := node.Start(t, "tcp", "127.0.0.1:0")
	var unresponsive atomic.Bool
	hangs, goOn, offered := make(chan struct{}, 100), make(chan struct{}), make(chan struct{}, 100)
	fw := &Forwarder{Dir: f, Log: slog.New(slog.DiscardHandler), Sender: func(owner uint32) *Sender {
		return &Sender{Host: "h.example", Nodes: []Node{{Name: "n1", Dial: func(ctx context.Context) (net.Conn, error) {
			switch {
			case owner == 2002:
				offered <- struct{}{}
				return new(net.Dialer).DialContext(ctx, "tcp", address)
			case unresponsive.Load():
				hangs <- struct{}{}
				<-goOn
			}
			return nil, errors.New("too many connections")
		}}}}
	}}
	release(2002, 20)
	if left, err := fw.Once(t.Context()); err == nil || left == 0 || len(node.Messages()) != 20 {
		t.Errorf("%d messages accepted, %d left, error %v; want 20 accepted and an error for the rest", len(node.Messages()), left, err)
	}
	for range 20 {
		<-offered
	}
	unresponsive.Store(true)
	var running sync.WaitGroup
	defer running.Wait()
	defer close(goOn)
	ctx, end := context.WithCancel(t.Context())
	defer end()
	running.Go(func() { fw.Run(ctx) })
	<-hangs
	release(2002, 1)
	<-offered // while the other account is still blocked
}

// TestPartialForwardDoesNotDuplicate checks that accepted recipients are not submitted again while others are
// deferred.
func TestPartialForwardDoesNotDuplicate(t *testing.T) {
	f := DropDir(t.TempDir())
	put(t, f, newMessage("bob", "later", "no"))
	node := &smtptest.FakeNode{MaxRecipients: 9}
	for range 3 {
		if _, err := forwarder(t, f, node).Once(t.Context()); err != nil { // a new forwarder, as after a restart
			t.Fatal(err)
		}
	}
	var to []string
	for _, m := range node.Messages() {
		to = append(to, strings.Fields(m.From)[0]+" to "+strings.Join(m.To, " "))
	}
	slices.Sort(to)
	if !slices.Equal(to, []string{"<> to <ann>", "<ann> to <bob>"}) {
		t.Errorf("the node received %q, want one bounce and one message to bob", to)
	}
	all := names(t, f)
	if len(all) != 1 {
		t.Fatalf("files = %v, want one", all)
	}
	w, err := f.Open(all[0], nil)
	if err != nil || !slices.Equal(w.To, []string{"later"}) || w.ID != "x1" {
		t.Fatalf("Open() = %+v, %v; want message x1 for the deferred recipient only", w, err)
	}
	_ = w.Close()
}

// TestOnlyOneProcessForwards checks that a second process takes over only after the first releases the lock,
// and that the backlog age is tracked.
func TestOnlyOneProcessForwards(t *testing.T) {
	f := DropDir(t.TempDir())
	put(t, f, newMessage("bob"))
	down := forwarder(t, f, nil)
	if waiting, err := down.scanIfLockHeld(); len(waiting) != 1 || err != nil {
		t.Errorf("scanIfLockHeld() = %v, %v; want one account", waiting, err)
	}
	now := time.Now()
	down.recordBacklog(true, now)
	down.recordBacklog(true, now.Add(time.Minute))
	if waits := down.BacklogAge(now.Add(time.Hour)); waits != time.Hour {
		t.Errorf("backlog age = %v, want 1h", waits)
	}
	node := &smtptest.FakeNode{MaxRecipients: 9}
	second := forwarder(t, f, node)
	if waiting, err := second.scanIfLockHeld(); len(waiting) != 0 || err != nil {
		t.Errorf("scanIfLockHeld() without the lock = %v, %v; want nothing", waiting, err)
	}
	if err := down.lock.Close(); err != nil {
		t.Fatal(err)
	}
	if waiting, err := second.scanIfLockHeld(); len(waiting) != 1 || err != nil {
		t.Errorf("scanIfLockHeld() after the lock was released = %v, %v; want one account", waiting, err)
	}
	if left, err := second.Once(t.Context()); left != 0 || err != nil || len(node.Messages()) != 1 {
		t.Errorf("%d left, %d sent, error %v; want 0, 1, nil", left, len(node.Messages()), err)
	}
	second.recordBacklog(false, now)
	if waits := second.BacklogAge(now); waits != 0 {
		t.Errorf("backlog age of an empty directory = %v, want 0", waits)
	}
}

// TestUndeletedFileIsNotSentTwice covers a submitted message whose file could not be removed.
func TestUndeletedFileIsNotSentTwice(t *testing.T) {
	f := DropDir(t.TempDir())
	name := put(t, f, newMessage("bob"))
	node := &smtptest.FakeNode{MaxRecipients: 9}
	fw := forwarder(t, f, node)
	fw.markDone(name, []string{"bob"})
	if left, err := fw.Once(t.Context()); left != 0 || err != nil || len(node.Messages()) != 0 || len(names(t, f)) != 0 {
		t.Errorf("Once() = %d, %v with %d sent; want 0, nil and none sent", left, err, len(node.Messages()))
	}
}

// TestEverybodysFolder checks that an unprivileged account can store mail in a directory that it cannot list,
// and cannot forge the sender's UID.
func TestEverybodysFolder(t *testing.T) {
	if directory := os.Getenv("DROP_FOLDER"); directory != "" {
		owner := uint32(0)
		if err := DropDir(directory).writeMessage(fileHeader{Message: *newMessage("bob"), Owner: &owner}); err != nil {
			t.Fatal(err)
		}
		if list, err := DropDir(directory).Names(); err == nil {
			t.Errorf("an unprivileged account can list %v, want an error", list)
		}
		return
	}
	testenv.RequireRoot(t, "becomes another account")
	nobody := testenv.RequireUser(t, "base-passwd", "nobody")
	uid, _ := strconv.Atoi(nobody.Uid)
	gid, _ := strconv.Atoi(nobody.Gid)
	for _, mode := range []os.FileMode{os.ModeSticky | os.ModeSetgid | 0o733, os.ModeSticky | 0o733} {
		dir, err := os.MkdirTemp("/var/tmp", "drop")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = os.RemoveAll(dir) })
		exe := filepath.Join(dir, "test")
		if text, err := os.ReadFile(os.Args[0]); err != nil || os.WriteFile(exe, text, 0o755) != nil {
			t.Fatal("cannot copy the test binary for the user nobody:", err)
		}
		directory := filepath.Join(dir, "drop")
		if err := errors.Join(os.Chmod(dir, 0o755), os.Mkdir(directory, 0o700), os.Chmod(directory, mode)); err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(t.Context(), exe, "-test.run=^TestEverybodysFolder$")
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "DROP_FOLDER="+directory)
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("the child process failed with %v: %s", err, out)
		}
		all := names(t, DropDir(directory))
		if len(all) != 1 {
			t.Fatalf("files = %v, want one", all)
		}
		w, err := DropDir(directory).Open(all[0], nil)
		if err != nil || int(w.Owner) != uid {
			t.Errorf("Open() = %+v, %v; want the UID of nobody", w, err)
		}
		info, err := os.Stat(filepath.Join(directory, all[0]))
		want := map[bool]os.FileMode{true: 0o640, false: 0o644}[mode&os.ModeSetgid != 0]
		if err != nil || info.Mode() != want {
			t.Errorf("mode %v, want %v, %v", info.Mode(), want, err)
		}
	}
}

func TestAbandonedFilesAreRemovedWithoutRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		go forwarder(t, DropDir(dir), nil).Run(t.Context())
		synctest.Wait()
		create := func(letter string, age time.Duration) string {
			path := filepath.Join(dir, "."+strings.Repeat(letter, 26))
			modified := time.Now().Add(-age)
			if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Chtimes(path, modified, modified)); err != nil {
				t.Fatal(err)
			}
			return path
		}
		abandoned := create("a", abandonedAge)
		recent := create("b", 0)
		time.Sleep(time.Hour + time.Minute)
		if _, err := os.Stat(abandoned); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("Stat() of the abandoned file = %v, want ErrNotExist", err)
		}
		if _, err := os.Stat(recent); err != nil {
			t.Errorf("a file that may still have a writer was removed: %v", err)
		}
	})
}

// Once makes one attempt to submit the waiting messages, and returns how many of those it tried still remain.
func (f *Forwarder) Once(ctx context.Context) (left int, err error) {
	waiting, err := f.filesByOwner()
	if err != nil {
		return 0, err
	}
	slots := semaphore.NewWeighted(maxConcurrentForwards)
	var g errgroup.Group
	var all atomic.Int32
	for _, names := range waiting {
		g.Go(func() error {
			left, err := f.forwardBatch(ctx, slots, names)
			all.Add(int32(left))
			return err
		})
	}
	err = g.Wait()
	return int(all.Load()), err
}
