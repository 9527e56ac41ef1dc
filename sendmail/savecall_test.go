//go:build cgo

package sendmail

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/sendmail/submit"
	"quorumta/smtp/smtptest"
)

// callLimited runs a command in 256 MB of address space. The test binary has the same constructor as the programs.
func (h *host) callLimited(line string, in io.Reader) (status int, output string) {
	h.t.Helper()
	self, err := os.Executable()
	if err != nil {
		h.t.Fatal(err)
	}
	cmd := exec.Command("bash", append([]string{"-c", `ulimit -v 262144; exec -a "$1" "$0" "${@:2}"`, self}, strings.Fields(line)...)...)
	cmd.Stdin = in
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		h.t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

// files returns the names of all files in the drop directory.
func (h *host) files() []string {
	names, _ := filepath.Glob(h.waiting + "/*")
	return names
}

// forwardAll forwards the spooled mail, and returns what the node has received and for which accounts.
func (h *host) forwardAll() (*smtptest.FakeNode, []uint32) {
	h.t.Helper()
	node := &smtptest.FakeNode{MaxRecipients: 9}
	node.Start(h.t, "unix", h.socket)
	owners := make(chan uint32, 100)
	f := submit.Forwarder{Dir: submit.DropDir(h.waiting), ReadCall: ReadCall, Log: slog.New(slog.DiscardHandler), Sender: func(owner uint32) *submit.Sender {
		owners <- owner
		return &submit.Sender{Host: "web1.corp.example", Nodes: []submit.Node{{Dial: dialer("unix", h.socket)}}}
	}}
	ctx, cancel := context.WithCancel(h.t.Context())
	var running sync.WaitGroup
	running.Go(func() { f.Run(ctx) })
	defer running.Wait()
	defer cancel()
	testenv.WaitFor(h.t, time.Minute, "an empty drop directory", func() bool {
		names, err := f.Dir.Names()
		return err == nil && len(names) == 0
	})
	var all []uint32
	for len(owners) > 0 {
		all = append(all, <-owners)
	}
	return node, all
}

func TestCallsAreSavedUnderAnAddressSpaceLimit(t *testing.T) {
	testenv.SkipIfShort(t, "waits for the forwarder")
	h := newHost(t)
	me := currentAccount().Name
	large := strings.Repeat("0123456789\n", maxInMemory/10)
	for line, in := range map[string]string{
		"/usr/sbin/sendmail -i -f <> -- null@x.example": "Subject: x\n\n.\nafter the dot\n",
		"quorumta-client sendmail -oi -t":               "To: header@x.example\n\n" + large,
		"sendmail -fann@corp.example no@x.example":      text,
		"sendmail -t": "Subject: forgot the recipient\n\nx\n",
	} {
		if status, out := h.callLimited(line, strings.NewReader(in)); status != 0 || out != "" {
			t.Fatalf("%s: exit %d: %s", line, status, out)
		}
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	_, _ = w.WriteString(text + ".\r\n") // the pipe stays open
	if status, out := h.callLimited("sendmail dot@x.example", r); status != 0 {
		t.Fatalf("exit %d: %s", status, out)
	}
	if _, out, _ := h.call("mailq", ""); !strings.Contains(out, "null@x.example") {
		t.Errorf("mailq prints %q, want the saved calls", out)
	}
	node, _ := h.forwardAll()
	want := map[string]string{
		"null@x.example": "after the dot", "header@x.example": "0123456789", "dot@x.example": "text",
		"ann@corp.example": "no@x.example", me: "no recipients found",
	}
	for _, m := range node.Messages() {
		to := strings.Trim(m.To[0], "<>")
		if part, ok := want[to]; !ok || !strings.Contains(m.Text, part) {
			t.Errorf("received a message for %q: %.500s", m.To, m.Text)
		}
		delete(want, to)
	}
	if len(want) > 0 {
		t.Errorf("these messages are missing: %q", want)
	}
}

func TestOtherCallsFailUnderAnAddressSpaceLimit(t *testing.T) {
	h := newHost(t)
	for line, want := range map[string]int{
		"mailq": 75, "sendmail -bp": 75, "sendmail -ibs": 75, "sendmail -q": 75, "sendmail -bv bob": 75, "exim -Mrm 1": 75, "exim -N bob": 75,
		"sendmail -i": 64, "sendmail -f": 64, "sendmail -f bob": 64, "newaliases": 0,
	} {
		if status, out := h.callLimited(line, strings.NewReader(text)); status != want {
			t.Errorf("%s: exit %d, want %d: %s", line, status, want, out)
		}
	}
	for config, want := range map[string]int{"{drop: drop}\n": 78, "drop: my drop\n": 78, "drop: missing\n": 75} {
		h.configure(config)
		if status, out := h.callLimited("sendmail bob", strings.NewReader(text)); status != want {
			t.Errorf("%q: exit %d, want %d: %s", config, status, want, out)
		}
	}
	if files := h.files(); len(files) > 0 {
		t.Errorf("the failed calls have left %q", files)
	}
	for i, config := range []string{"drop: 'drop' # here\n", "# drop: elsewhere\ndrop: \"" + h.waiting + "\"\r\n"} {
		h.configure(config)
		if status, out := h.callLimited("sendmail bob", strings.NewReader(text)); status != 0 || len(h.files()) != i+1 {
			t.Errorf("%q: exit %d with the files %q: %s", config, status, h.files(), out)
		}
	}
}

// The sender is the file's owner. Links, special files, files that others can write and incomplete files are not sent.
func TestSavedCallBelongsToItsOwner(t *testing.T) {
	testenv.RequireRoot(t, "changes the owner of files")
	const owner = 54321
	h := newHost(t)
	call := []byte("quorumta-client call 2\x00sendmail\x00bob@x.example\x00" + text)
	at := func(c string) string { return filepath.Join(h.waiting, strings.Repeat(c, 26)+".call") }
	outside := filepath.Join(h.dir, "outside")
	if err := errors.Join(
		os.WriteFile(at("a"), call, 0o644), os.Chown(at("a"), owner, owner),
		os.WriteFile(outside, call, 0o644), os.Symlink(outside, at("b")), os.Link(outside, at("c")), syscall.Mkfifo(at("d"), 0o644),
		os.WriteFile(at("e"), call, 0o644), os.Chmod(at("e"), 0o666), os.WriteFile(at("f"), call[:30], 0o644), os.WriteFile(at("g"), []byte(text), 0o644),
		os.WriteFile(filepath.Join(h.waiting, "."+filepath.Base(at("h"))), call, 0o644),
	); err != nil {
		t.Fatal(err)
	}
	node, owners := h.forwardAll()
	if sent := node.Messages(); len(sent) != 1 || !strings.Contains(sent[0].From, "54321") || !slices.Equal(owners, []uint32{owner}) {
		t.Errorf("the accounts %v have sent %+v, want one message from %d", owners, sent, owner)
	}
}
