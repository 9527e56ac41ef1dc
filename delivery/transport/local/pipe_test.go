package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorumta/delivery/transport"
	"quorumta/internal/runas"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/policy"
)

// pipeSource implements transport.Source.
type pipeSource struct {
	content string
	facts   policy.Input
}

func (s pipeSource) Open() (io.ReadCloser, error) {
	return io.NopCloser(strings.NewReader(s.content)), nil
}
func (s pipeSource) PolicyInput(int) *policy.Input { return &s.facts }

func pipeMessage(content string) *transport.Message {
	to := mail.Address{Local: "anna; rm -rf /", Domain: "them.example"}
	from := mail.Address{Local: "me", Domain: "us.example"}
	return &transport.Message{
		ID: "03e6nkxc0001w1vmbsd5", From: from, Recipients: []mail.Recipient{{Address: to}},
		Size: int64(len(content)), Content: strings.NewReader(content),
		Source: pipeSource{content, policy.Input{Sender: from, Rcpt: to}},
	}
}

// template compiles s as a policy template.
func template(t *testing.T, s string) *policy.Template {
	t.Helper()
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	x, err := env.Template(s)
	if err != nil {
		t.Fatal(err)
	}
	return x
}

// shell returns PipeOptions that run script with sh.
func shell(t *testing.T, script string, arguments ...string) PipeOptions {
	t.Helper()
	o := PipeOptions{Command: "/bin/sh", Spool: t.TempDir(), Arguments: []*policy.Template{template(t, "-c"), template(t, script), template(t, "command")}}
	for _, a := range arguments {
		o.Arguments = append(o.Arguments, template(t, a))
	}
	return o
}

func pipeSend(t *testing.T, ctx context.Context, o PipeOptions, m *transport.Message) (transport.Result, error) {
	t.Helper()
	conn, err := NewPipe(o).Open(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(ctx)
	return conn.Send(ctx, m)
}

func TestCommandGetsMessageArgumentsAndCleanEnvironment(t *testing.T) {
	t.Setenv("SECRET", "of the node")
	dir := t.TempDir()
	o := shell(t, `cat > "$1"; printf '%s\n' "$2" "$3" > "$1.args"; env > "$1.env"; pwd >> "$1.args"`,
		filepath.Join(dir, "got"), "${rcpt.local}", "<${sender.address}>")
	o.Environment = map[string]*policy.Template{"LIST": template(t, "all-${rcpt.domain}")}
	queried := false
	m := pipeMessage("Subject: x\r\n\r\n.a\r\n")
	m.BeforeDot = func() error {
		queried = true
		if _, err := os.Stat(filepath.Join(dir, "got")); err == nil {
			t.Error("the command ran before the fencing check")
		}
		return nil
	}
	res, err := pipeSend(t, t.Context(), o, m)
	if err != nil || !res.DotSent || !queried || res.FinalOf(0).Code != 250 {
		t.Fatalf("Send() = %+v, %v, want 250 after the fencing check", res, err)
	}
	read := func(name string) string {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Error(err)
		}
		return string(b)
	}
	if got, want := read("got"), "Return-Path: <me@us.example>\nDelivered-To: "+m.Recipients[0].Address.String()+"\nSubject: x\n\n.a\n"; got != want {
		t.Errorf("standard input = %q, want %q", got, want)
	}
	if got, want := read("got.args"), "anna; rm -rf /\n<me@us.example>\n/\n"; got != want {
		t.Errorf("arguments and directory = %q, want %q", got, want)
	}
	env := read("got.env")
	for _, want := range []string{
		"LOCAL_PART=anna; rm -rf /\n", "DOMAIN=them.example\n", "SENDER=me@us.example\n",
		"MESSAGE_ID=03e6nkxc0001w1vmbsd5\n", "LIST=all-them.example\n", "RECIPIENT=",
	} {
		if !strings.Contains(env, want) {
			t.Errorf("no %q in\n%s", want, env)
		}
	}
	if strings.Contains(env, "SECRET") {
		t.Errorf("the node's environment leaked to the command:\n%s", env)
	}
	if left, _ := os.ReadDir(o.Spool); len(left) > 0 {
		t.Errorf("spool directory contains %v, want it empty", left)
	}
}

func TestExitStatusDeterminesReply(t *testing.T) {
	for _, c := range []struct {
		script    string
		temporary []int
		want      string
	}{
		{"exit 0", nil, "250 2.0.0 delivered to command"},
		{"exit 1", nil, "554 5.3.0 the command exited with status 1"},
		{"exit 67", nil, "554 5.1.1 the command exited with status 67 (EX_NOUSER)"},
		{"exit 75", nil, "451 4.3.0 the command exited with status 75 (EX_TEMPFAIL)"},
		{"exit 73", nil, "451 4.2.0 the command exited with status 73 (EX_CANTCREAT)"},
		{"exit 75", []int{1}, "554 5.3.0 the command exited with status 75 (EX_TEMPFAIL)"},
		{"exit 1", []int{1}, "451 4.3.0 the command exited with status 1"},
		{"exit 127", []int{}, "451 4.3.0 the command exited with status 127"},
		{"kill -9 $$", nil, "451 4.3.0 the command was killed by signal killed"},
		{`echo no room; printf 'for \033[1myou\r\n' >&2; exit 1`, nil, "554 5.3.0 the command exited with status 1:\nno room\nfor ?[1myou"},
		{"echo fine", nil, "250 2.0.0 delivered to command"},
	} {
		o := shell(t, c.script)
		o.TemporaryStatuses = c.temporary
		res, err := pipeSend(t, t.Context(), o, pipeMessage("x\r\n"))
		if got := res.FinalOf(0).String(); err != nil || got != c.want || !res.DotSent {
			t.Errorf("%s: %q, want %q, %v", c.script, got, c.want, err)
		}
	}
}

func TestUnreadInputAndLargeOutputAreHandled(t *testing.T) {
	o := shell(t, "head -c 10000000 /dev/zero | tr '\\0' y; exit 1")
	o.MaxOutputBytes = 100
	res, err := pipeSend(t, t.Context(), o, pipeMessage(strings.Repeat("0123456789\r\n", 1_000_000)))
	if err != nil || !strings.HasSuffix(res.FinalOf(0).Text, ":\n"+strings.Repeat("y", 100)) {
		t.Errorf("Send() = %.300v, %v, want the output cut to 100 bytes", res.FinalOf(0), err)
	}
}

// The delivery is then in doubt.
func TestTimeoutOrShutdownKillsProcessGroup(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for name, isLocal := range map[string]bool{"time": false, "end": true} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			started := filepath.Join(dir, "started")
			o := shell(t, `trap '' TERM; sleep 1000 & echo $! > "$1.new"; mv "$1.new" "$1"; wait; wait`, started)
			o.Timeout = time.Hour
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if !isLocal {
				o.Timeout = time.Second
			}
			tick := time.NewTicker(10 * time.Millisecond)
			defer tick.Stop()
			go func() {
				for isLocal && ctx.Err() == nil {
					if _, err := os.Stat(started); err == nil {
						cancel()
					}
					select {
					case <-tick.C:
					case <-ctx.Done():
					}
				}
			}()
			res, err := pipeSend(t, ctx, o, pipeMessage("x\r\n"))
			var e *transport.Error
			if !errors.As(err, &e) || e.Local != isLocal || e.Phase != transport.PhaseDot || !res.DotSent || res.FinalOf(0).Code != 0 {
				t.Fatalf("Send() = %+v, %v, want an in-doubt result with an error at PhaseDot", res, err)
			}
			b, err := os.ReadFile(started)
			if err != nil {
				t.Skip("the command had no time to begin")
			}
			var child int
			if _, err := fmt.Sscan(string(b), &child); err != nil {
				t.Fatal(err)
			}
			late := time.After(time.Minute)
			for syscall.Kill(child, 0) == nil && !zombie(child) {
				select {
				case <-late:
					t.Fatalf("child process %d is still running", child)
				case <-tick.C:
				}
			}
		})
	}
}

// zombie reports whether a process has exited, even if it has not been reaped.
func zombie(pid int) bool {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err != nil || strings.Contains(string(b), ") Z ")
}

// A failed fencing check or read aborts the delivery, and a command that cannot start defers it.
func TestCommandDoesNotRunAfterLocalFailure(t *testing.T) {
	stale := errors.New("stale")
	ran := filepath.Join(t.TempDir(), "ran")
	for name, change := range map[string]func(*transport.Message){
		"the look":    func(m *transport.Message) { m.BeforeDot = func() error { return stale } },
		"the content": func(m *transport.Message) { m.Content = io.MultiReader(m.Content, bad{stale}) },
	} {
		m := pipeMessage("x\r\n")
		change(m)
		res, err := pipeSend(t, t.Context(), shell(t, `touch "$1"`, ran), m)
		var e *transport.Error
		if !errors.As(err, &e) || !e.Local || !errors.Is(err, stale) || res.DotSent || res.FinalOf(0).Code != 0 {
			t.Errorf("%s: Send() = %+v, %v, want a local error and no reply", name, res, err)
		}
	}
	if _, err := os.Stat(ran); err == nil {
		t.Error("the command ran although the delivery was aborted")
	}
	for text, o := range map[string]PipeOptions{
		"no such file":      {Command: "/no/such/command", Spool: t.TempDir()},
		"evaluate":          shell(t, "true", `${rcpt.domain.split(".")[7]}`),
		"failed to prepare": {Command: "/bin/true", Spool: "/no/such/folder"},
		"exec format e":     {Command: script(t, "no program"), Spool: t.TempDir()},
	} {
		res, err := pipeSend(t, t.Context(), o, pipeMessage("x\r\n"))
		if r := res.FinalOf(0); err != nil || r.Code != 451 || res.DotSent || !strings.Contains(r.Text, text) {
			t.Errorf("want 451 containing %s; Send() = %+v, %v", text, res, err)
		}
	}
}

type bad struct{ err error }

func (b bad) Read([]byte) (int, error) { return 0, b.err }

func script(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "script")
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}

// It must still be able to read the message.
func TestCommandRunsAsConfiguredUser(t *testing.T) {
	testenv.RequireRoot(t, "it runs a command as another user")
	o := shell(t, `test "$(id -u):$(id -G):$USER:$LOGNAME" = "$1" && grep -q '^x$' || exit 1`, "65534:65534:nobody:nobody")
	var err error
	if o.Owner, err = runas.LookupUser("nobody"); err != nil {
		t.Fatal(err)
	}
	if res, err := pipeSend(t, t.Context(), o, pipeMessage("x\r\n")); err != nil || res.FinalOf(0).Code != 250 {
		t.Errorf("Send() as nobody = %+v, %v, want 250", res, err)
	}
}

func TestProcessLimitBlocksOpen(t *testing.T) {
	o := shell(t, "exit 0")
	o.MaxProcesses = 2
	p := NewPipe(o)
	var conns []transport.Conn
	for range 2 {
		c, err := p.Open(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		conns = append(conns, c)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var e *transport.Error
	if _, err := p.Open(ctx); !errors.As(err, &e) || !e.Local {
		t.Errorf("Open() beyond the limit with a canceled context = %v, want a local error", err)
	}
	conns[0].Close(t.Context())
	if _, err := p.Open(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestInputInMemoryNeedsNoSpool(t *testing.T) {
	o := shell(t, `test -f /dev/stdin && grep -q secret`)
	o.InMemory, o.Spool = true, "/no/such/directory"
	if res, err := pipeSend(t, t.Context(), o, pipeMessage("Subject: x\r\n\r\nsecret\r\n")); err != nil || res.FinalOf(0).Code != 250 {
		t.Errorf("Send() = %+v, %v, want 250", res, err)
	}
}
