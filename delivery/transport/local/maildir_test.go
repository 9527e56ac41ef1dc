package local

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/delivery/transport"
	"quorumta/internal/runas"
	"quorumta/mail"
	"quorumta/policy"
)

// source implements transport.Source.
type source struct {
	content string
	m       *transport.Message
	err     error
	data    string
}

func (s source) Open() (io.ReadCloser, error) {
	return io.NopCloser(io.MultiReader(strings.NewReader(s.content), failing{s.err})), nil
}

func (s source) PolicyInput(i int) *policy.Input {
	return &policy.Input{Sender: s.m.From, Rcpt: s.m.Recipients[i].Address, Data: s.data}
}

// failing is a reader that returns err, or io.EOF if that is nil.
type failing struct{ err error }

func (f failing) Read([]byte) (int, error) {
	if f.err != nil {
		return 0, f.err
	}
	return 0, io.EOF
}

func message(content string, to ...string) *transport.Message {
	m := &transport.Message{From: mail.Address{Local: "me", Domain: "us.example"}, Size: int64(len(content))}
	for _, a := range to {
		at := strings.LastIndexByte(a, '@')
		m.Recipients = append(m.Recipients, mail.Recipient{Address: mail.Address{Local: a[:at], Domain: a[at+1:]}})
	}
	s := source{content: content, m: m}
	m.Source = s
	m.Content, _ = s.Open()
	return m
}

func text(t *testing.T, expr string) *policy.Text {
	t.Helper()
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	x, err := env.Text(expr)
	if err != nil {
		t.Fatal(err)
	}
	return x
}

// boxes returns a Maildir that delivers to dir/DOMAIN/LOCAL.
func boxes(t *testing.T, dir string, quota Quota) *Maildir {
	t.Helper()
	return NewMaildir(MaildirOptions{
		Path: text(t, `"`+dir+`/" + rcpt.domain + "/" + rcpt.local`), Hostname: "us:1/x", Quota: quota, Owner: self(t),
	})
}

func send(t *testing.T, b *Maildir, m *transport.Message) (transport.Result, error) {
	t.Helper()
	conn, err := b.Open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	return conn.Send(t.Context(), m)
}

func codes(res transport.Result) string {
	var words []string
	for i := range res.Rcpts {
		words = append(words, strings.TrimSpace(fmt.Sprintf("%d %s", res.FinalOf(i).Code, res.FinalOf(i).Enhanced)))
	}
	return strings.Join(words, ", ")
}

// files returns the relative paths of all files under dir.
func files(t *testing.T, dir string) []string {
	t.Helper()
	var names []string
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			names = append(names, strings.TrimPrefix(path, dir+"/"))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func TestSendWritesOneFilePerRecipient(t *testing.T) {
	dir := t.TempDir()
	b := boxes(t, dir, Quota{})
	queried := 0
	m := message("Subject: x\r\n\r\na\r\n.b\r\n", "anna@them.example", "otto@them.example")
	m.BeforeDot = func() error {
		queried++
		for _, name := range files(t, dir) {
			if !strings.Contains(name, "/tmp/") {
				t.Errorf("%s is visible before the fencing check", name)
			}
		}
		return nil
	}
	res, err := send(t, b, m)
	if err != nil || !res.DotSent || queried != 1 || codes(res) != "250 2.0.0, 250 2.0.0" {
		t.Fatalf("Send() = %+v, %v with %d fencing checks, want 250 for both and 1 check", res, err, queried)
	}
	names := files(t, dir)
	if len(names) != 2 {
		t.Fatalf("files = %v, want 2", names)
	}
	for i, localPart := range []string{"anna", "otto"} {
		if !strings.HasPrefix(names[i], "them.example/"+localPart+"/new/") || !strings.Contains(names[i], `.us\0721\057x,S=`) {
			t.Errorf("file name = %s, want it in %s/new with the escaped host name", names[i], localPart)
		}
		got, err := os.ReadFile(filepath.Join(dir, names[i]))
		want := "Return-Path: <me@us.example>\nDelivered-To: " + localPart + "@them.example\nSubject: x\n\na\n.b\n"
		if err != nil || string(got) != want {
			t.Errorf("file content = %q, %v, want %q", got, err, want)
		}
		if s := fmt.Sprintf(",S=%d,W=%d", len(want), len(want)+strings.Count(want, "\n")); !strings.HasSuffix(names[i], s) {
			t.Errorf("file name = %s, want suffix %s", names[i], s)
		}
	}
}

func TestAbortedDeliveryLeavesNoFiles(t *testing.T) {
	stale := errors.New("stale")
	for name, change := range map[string]func(*transport.Message){
		"the look": func(m *transport.Message) { m.BeforeDot = func() error { return stale } },
		"the content": func(m *transport.Message) {
			m.Content = io.MultiReader(m.Content, failing{stale})
		},
		"the content, later": func(m *transport.Message) {
			m.Source = source{content: "x", m: m, err: stale}
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			m := message("Subject: x\r\n\r\n", "anna@them.example", "otto@them.example")
			change(m)
			res, err := send(t, boxes(t, dir, Quota{}), m)
			var e *transport.Error
			if !errors.As(err, &e) || !e.Local || !errors.Is(err, stale) || res.DotSent || codes(res) != "0, 0" {
				t.Errorf("Send() = %+v, %v, want a local error and no replies", res, err)
			}
			if names := files(t, dir); len(names) > 0 {
				t.Errorf("files left = %v, want none", names)
			}
		})
	}
}

func TestMailboxFailureAffectsOnlyItsRecipient(t *testing.T) {
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "them.example"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "them.example", "file"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Join(dir, "them.example", "late", "new"), 0o700); err != nil {
		t.Fatal(err)
	}
	m := message("x\r\n", "file@them.example", "../../etc@them.example", ".ssh@them.example", "late@them.example", "ok@them.example")
	m.BeforeDot = func() error { return os.RemoveAll(filepath.Join(dir, "them.example", "late", "new")) }
	res, err := send(t, boxes(t, dir, Quota{}), m)
	if want := "451 4.3.0, 553 5.1.3, 553 5.1.3, 451 4.3.0, 250 2.0.0"; err != nil || codes(res) != want {
		t.Errorf("%s, want %s: %+v, %v", codes(res), want, res.Finals, err)
	}
	if text := res.Finals[0].Text; !strings.Contains(text, "them.example/file") || !strings.Contains(text, "as "+self(t).String()) {
		t.Errorf("reply = %s, want it to name the mailbox and the user", text)
	}
	for _, name := range files(t, dir) {
		if strings.Contains(name, "/tmp/") {
			t.Errorf("temporary file %s was not removed", name)
		}
	}
}

func TestInvalidPathDefers(t *testing.T) {
	for _, expr := range []string{`"boxes/" + rcpt.local`, `"/tmp/../etc/" + rcpt.local`, `"/tmp/" + rcpt.domain.split(".")[7]`} {
		b := NewMaildir(MaildirOptions{Path: text(t, expr), Hostname: "us", Owner: self(t)})
		m := message("x\r\n", "a@them.example")
		m.BeforeDot = func() error { t.Error("the fencing check ran although nothing can be delivered"); return nil }
		if res, err := send(t, b, m); err != nil || codes(res) != "451 4.3.5" || res.DotSent {
			t.Errorf("path %s: Send() = %+v, %v, want 451 4.3.5", expr, res, err)
		}
	}
}

func TestAliasSuppliesPath(t *testing.T) {
	dir := t.TempDir()
	for data, want := range map[string]string{filepath.Join(dir, "archive") + "/": "250 2.0.0", "": "451 4.3.5", dir + "/../x": "451 4.3.5"} {
		m := message("x\r\n", ".a/b@them.example")
		m.Source = source{m: m, data: data}
		if res, err := send(t, NewMaildir(MaildirOptions{Hostname: "us", Owner: self(t)}), m); err != nil || codes(res) != want {
			t.Errorf("alias %q: Send() = %+v, %v, want %s", data, res, err, want)
		}
	}
	if names := files(t, filepath.Join(dir, "archive", "new")); len(names) != 1 {
		t.Errorf("files in the archive = %v, want 1", names)
	}
}

func TestQuotaIsEnforcedAndRecounted(t *testing.T) {
	dir := t.TempDir()
	now := time.Now()
	b := boxes(t, dir, Quota{Bytes: 1000, Messages: 3})
	b.o.Now = func() time.Time { return now }
	box := filepath.Join(dir, "them.example", "anna")
	deliver := func(size int, want string) {
		t.Helper()
		if res, err := send(t, b, message(strings.Repeat("x", size-2)+"\r\n", "anna@them.example")); err != nil || codes(res) != want {
			t.Errorf("%s, want %s: %+v, %v", codes(res), want, res.Finals, err)
		}
	}
	const full = "452 4.2.2"
	deliver(2000, full)
	deliver(600, "250 2.0.0")
	deliver(600, full)
	deliver(100, "250 2.0.0")
	sizes, err := os.ReadFile(filepath.Join(box, sizeFile))
	if lines := strings.Split(string(sizes), "\n"); err != nil || len(lines) != 4 || lines[0] != "1000S,3C" {
		t.Errorf("maildirsize = %q, %v, want the quota line and two entries", sizes, err)
	}
	// A reader moves a message to Trash, which is exempt. maildirsize does not show that, but it has several
	// entries, so it is recalculated.
	trash := filepath.Join(box, ".Trash", "cur")
	if err := os.MkdirAll(trash, 0o700); err != nil {
		t.Fatal(err)
	}
	first := files(t, filepath.Join(box, "new"))[0]
	if err := os.Rename(filepath.Join(box, "new", first), filepath.Join(trash, first)); err != nil {
		t.Fatal(err)
	}
	deliver(600, "250 2.0.0")
	deliver(10, "250 2.0.0")
	deliver(10, full) // three messages
	// A freshly recalculated file is trusted until it is stale.
	if _, err := b.o.Quota.recount(opened(t, box)); err != nil {
		t.Fatal(err)
	}
	for _, name := range files(t, filepath.Join(box, "new")) {
		if err := os.Remove(filepath.Join(box, "new", name)); err != nil {
			t.Fatal(err)
		}
	}
	deliver(10, full)
	now = now.Add(sizeFileStaleAfter + time.Minute)
	deliver(10, "250 2.0.0")
	// A file for another quota, or a malformed one, is recalculated.
	for _, content := range []string{"5S\n999 9\n", "1000S,3C\nwhat\n", strings.Repeat("1000S,3C\n999 9\n", 1000)} {
		if err := os.WriteFile(filepath.Join(box, sizeFile), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := b.o.Quota.checkSpace(opened(t, box), 10, now); err != nil {
			t.Errorf("with maildirsize %.20q: checkSpace() = %v, want nil", content, err)
		}
	}
}

func TestFullMailboxReportsTimeSinceRead(t *testing.T) {
	dir := t.TempDir()
	now := time.Now()
	b := boxes(t, dir, Quota{Bytes: 1000})
	b.o.Now = func() time.Time { return now }
	if _, err := send(t, b, message("x\r\n", "anna@them.example")); err != nil {
		t.Fatal(err)
	}
	read := now.Add(-31 * 24 * time.Hour)
	if err := os.Chtimes(filepath.Join(dir, "them.example", "anna", "new"), read, read); err != nil {
		t.Fatal(err)
	}
	res, err := send(t, b, message(strings.Repeat("x", 2000)+"\r\n", "ben@them.example", "anna@them.example"))
	if err != nil || codes(res) != "452 4.2.2, 452 4.2.2" || res.MailboxUnreadFor[0] > time.Minute || res.MailboxUnreadFor[1] != now.Sub(read) {
		t.Errorf("got replies %s, Unread %v, error %v, want 452 4.2.2 twice and 31 days for the second", codes(res), res.MailboxUnreadFor, err)
	}
}

// lookup returns an Owner that must exist.
func lookup(t *testing.T, name string) runas.User {
	t.Helper()
	o, err := runas.LookupUser(name)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// self returns the user running the test. Root is looked up by name, since mailboxes are written as root only
// if that is configured.
func self(t *testing.T) runas.User {
	t.Helper()
	if os.Getuid() == 0 {
		return lookup(t, "root")
	}
	return lookup(t, "")
}

func opened(t *testing.T, box string) *os.Root {
	t.Helper()
	root, err := os.OpenRoot(box)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = root.Close() })
	return root
}
