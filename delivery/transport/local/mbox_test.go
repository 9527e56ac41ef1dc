package local

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"quorumta/delivery/transport"
	"quorumta/internal/runas"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/policy"
)

// mboxSource implements transport.Source.
type mboxSource struct {
	content string
	m       *transport.Message
}

func (s mboxSource) Open() (io.ReadCloser, error) {
	return io.NopCloser(strings.NewReader(s.content)), nil
}

func (s mboxSource) PolicyInput(i int) *policy.Input {
	return &policy.Input{Sender: s.m.From, Rcpt: s.m.Recipients[i].Address}
}

func mboxMessage(content, to string) *transport.Message {
	m := &transport.Message{From: mail.Address{Local: "me", Domain: "us.example"}, Size: int64(len(content))}
	m.Recipients = []mail.Recipient{{Address: mail.Address{Local: to, Domain: "them.example"}}}
	s := mboxSource{content, m}
	m.Source = s
	m.Content, _ = s.Open()
	return m
}

// mboxBoxes returns a Conn that delivers to files in dir. If all is set, the user running the test owns them all.
func mboxBoxes(t *testing.T, dir string, all bool) transport.Conn {
	t.Helper()
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	path, err := env.Text(`"` + dir + `/" + rcpt.local`)
	if err != nil {
		t.Fatal(err)
	}
	o := MboxOptions{Path: path, Spool: t.TempDir()}
	if all {
		self, err := runas.LookupUser("")
		if err != nil {
			t.Fatal(err)
		}
		o.Owner = &self
	}
	c, err := NewMbox(o).Open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func deliver(t *testing.T, c transport.Conn, m *transport.Message, code int) {
	t.Helper()
	if res, err := c.Send(t.Context(), m); err != nil || res.Final.Code != code {
		t.Errorf("Send() = %+v, %v, want code %d", res.Final, err, code)
	}
}

// This includes a message that follows another program's partial write.
func TestMailutilsReadsDeliveredMail(t *testing.T) {
	program := testenv.RequireProgram(t, "mailutils", "mail", "--version")
	dir := t.TempDir()
	box := filepath.Join(dir, "ann")
	c := mboxBoxes(t, dir, true)
	deliver(t, c, mboxMessage("Subject: first\r\n\r\nhello\r\nFrom here on\r\n>From there\r\nFro\r\n", "ann"), 250)
	f, err := os.OpenFile(box, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteString("From x Tue Dec 22 05:00:00 2026\nSubject: cut"); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	deliver(t, c, mboxMessage("Subject: third\r\n\r\nFrom me\r\n", "ann"), 250)
	mail := func(script string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), program, "--norc", "-f", box)
		cmd.Stdin = strings.NewReader(script)
		cmd.Env = append(os.Environ(), "PAGER=cat", "TERM=dumb")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("mail failed: %v: %s", err, out)
		}
		return string(out)
	}
	output := mail("headers\nprint 1\nprint 3\ndelete 1 2\nquit\n")
	for _, want := range []string{"first", "cut", "third", "\nFrom here on\n>From there\nFro\n", "\nFrom me\n", "Return-Path: <me@us.example>"} {
		if !strings.Contains(output, want) {
			t.Errorf("mail does not show %q in\n%s", want, output)
		}
	}
	if output := mail("headers\nquit\n"); strings.Contains(output, "first") || !strings.Contains(output, "third") {
		t.Errorf("after deleting two messages, want only the third; got %s", output)
	}
}

func TestConcurrentDeliveriesAreSerializedByLock(t *testing.T) {
	dir := t.TempDir()
	c := mboxBoxes(t, dir, true)
	body := "Subject: x\r\n\r\n" + strings.Repeat("0123456789\r\n", 20_000)
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() { deliver(t, c, mboxMessage(body, "ann"), 250) })
	}
	all.Wait()
	text, err := os.ReadFile(filepath.Join(dir, "ann"))
	if err != nil {
		t.Fatal(err)
	}
	messages := strings.Split(string(text), "\n\nFrom me@us.example ")
	for _, l := range messages {
		if strings.Count(l, "0123456789\n") < 19_999 {
			t.Errorf("a message is truncated to %d octets", len(l))
		}
	}
	if names, _ := filepath.Glob(dir + "/*"); len(messages) != 8 || len(names) != 1 {
		t.Errorf("got %d messages and files %q, want 8 messages and no lock file", len(messages), names)
	}
	lock := &mboxFile{path: filepath.Join(dir, "ann"), mode: 0o600}
	if lock.runAs, err = runas.LookupUser(""); err != nil {
		t.Fatal(err)
	}
	if err := lock.open(); err != nil {
		t.Fatal(err)
	}
	second := &mboxFile{path: lock.path, runAs: lock.runAs}
	if err := second.open(); !errors.Is(err, errLocked) {
		t.Errorf("open() of a locked mailbox = %v, want errLocked", err)
	}
	lock.close()
}

// The group comes from a directory like /var/mail, and planted links are not followed.
func TestMailboxIsWrittenAsItsAccount(t *testing.T) {
	testenv.RequireRoot(t, "mailboxes of several users")
	dir := t.TempDir()
	for at := dir; at != os.TempDir() && at != "/"; at = filepath.Dir(at) {
		if err := os.Chmod(at, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(os.Chown(dir, 0, 8), os.Chmod(dir, 0o775|os.ModeSetgid)); err != nil {
		t.Fatal(err)
	}
	c := mboxBoxes(t, dir, false)
	deliver(t, c, mboxMessage("Subject: x\r\n\r\nx\r\n", "nobody"), 250)
	deliver(t, c, mboxMessage("Subject: x\r\n\r\nx\r\n", "root"), 250)
	for name, mode := range map[string]os.FileMode{"nobody": 0o660, "root": 0o660} {
		info, err := os.Stat(filepath.Join(dir, name))
		u, known := user.Lookup(name)
		if err != nil || known != nil || info.Mode() != mode || !owns(t, u, info) {
			t.Errorf("Stat(%s) = %v, %v, want mode 0660 and the account as owner", name, info, err)
		}
	}
	secret := filepath.Join(t.TempDir(), "secret")
	if err := errors.Join(os.WriteFile(secret, []byte("x"), 0o600),
		os.Symlink(secret, filepath.Join(dir, "daemon")), os.Link(secret, filepath.Join(dir, "bin"))); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"daemon", "bin"} {
		deliver(t, c, mboxMessage("Subject: x\r\n\r\nx\r\n", name), 451)
	}
	if text, err := os.ReadFile(secret); err != nil || string(text) != "x" {
		t.Errorf("link target contains %q, %v, want it untouched", text, err)
	}
}

func owns(t *testing.T, u *user.User, info os.FileInfo) bool {
	t.Helper()
	runAs, err := runas.LookupUser(u.Username)
	if err != nil {
		t.Fatal(err)
	}
	return runAs.Owns(info) || runAs.UID() == 0
}

func FuzzQuoting(f *testing.F) {
	f.Add("From a\nFrom\nFFrom b\n\nFrom c\n", 1)
	f.Add("FroFrom x\n>From\n", 3)
	f.Fuzz(func(t *testing.T, s string, n int) {
		s += "\n"
		n = max(1, n%16)
		var out strings.Builder
		q := fromQuoter{w: &out, inPrefix: true}
		for rest := s; rest != ""; {
			k := min(n, len(rest))
			if _, err := q.Write([]byte(rest[:k])); err != nil {
				t.Fatal(err)
			}
			rest = rest[k:]
		}
		want := regexp.MustCompile(`(?m)^(>*From )`).ReplaceAllString(s, ">$1")
		if out.String() != want {
			t.Errorf("fromQuoter turned %q into %q, want %q", s, out.String(), want)
		}
	})
}
