package filtertest

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/policy/filter"
)

// StartProgram runs a program until the test ends, with a world-writable temporary directory. Its output is logged if
// the test fails.
func StartProgram(t testing.TB, program string, args ...string) {
	t.Helper()
	var text syncBuffer
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), "LC_ALL=C", "TMPDIR="+sharedTempDir(t))
	cmd.Stdout = &text
	cmd.Stderr = &text
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = time.Second
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // the whole process group
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("%s %s:\n%s", program, strings.Join(args, " "), text.String())
		}
	})
}

// sharedTempDir returns a temporary directory that any user may write to.
func sharedTempDir(t testing.TB) string {
	t.Helper()
	dir := t.TempDir()
	testenv.MakeAccessible(t, dir)
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	return dir
}

// syncBuffer collects a program's output. It is safe for concurrent use.
type syncBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

// Write implements io.Writer.
func (o *syncBuffer) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.Write(p)
}

func (o *syncBuffer) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.String()
}

// startupTimeout is how long a program may take to start. Some load large databases first.
const startupTimeout = 5 * time.Minute

// WaitUntilReady waits until the filter's server completes a scan.
func WaitUntilReady(t testing.TB, f filter.Filter) {
	t.Helper()
	var err error
	for start := time.Now(); time.Since(start) < startupTimeout; time.Sleep(100 * time.Millisecond) {
		_, err = Scan(t, f, SampleMail(), strings.NewReader("Subject: is anybody there?\r\n\r\n"))
		if err == nil {
			return
		}
	}
	t.Fatalf("the filter's server did not become ready: %v", err)
}

// StartRspamd runs rspamd with the given worker configuration and Lua rules until the test ends. Its built-in spam
// test needs no other service.
func StartRspamd(t testing.TB, worker, rules string) {
	t.Helper()
	program := testenv.RequireProgram(t, "rspamd", "rspamd")
	testenv.RequireRoot(t, "rspamd changes to another user")
	user := testenv.RequireUser(t, "rspamd", "_rspamd")
	dir := sharedTempDir(t)
	config := filepath.Join(dir, "rspamd.conf")
	text := `options { pidfile = "` + dir + `/pid"; temp_dir = "` + dir + `"; control_socket = "` + dir +
		`/control"; filters = ""; disable_hyperscan = true; url_tld = "` + dir + `/domains"; dns { nameserver = "127.0.0.1"; } }
logging { type = "console"; level = "notice"; }
lua = "` + dir + `/rules.lua";
` + worker + `
actions { reject = 15; add_header = 6; }
`
	// On its first start, rspamd compiles its list of top-level domains, which takes over a minute on a busy
	// machine. Give it a short list.
	for name, content := range map[string]string{"rspamd.conf": text, "rules.lua": rules, "domains": "com\nexample\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	StartProgram(t, program, "--no-fork", "--config", config, "--user", user.Username, "--group", user.Username)
}
