package sim

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorumta/internal/test/testenv"
)

const (
	// attempts is how often a test is played whose time stands still.
	attempts = 6
	// attemptVariable has the number of the attempt, in the process that makes it.
	attemptVariable = "SIM_ATTEMPT"
	// begun is printed by that process when it has found the test.
	begun = "--- the attempt begins"
)

// Apart calls play in a child process that runs only this test. It is for tests in virtual time
// whose disks are slow, hung or full. Virtual time stalls if one goroutine waits for the disk while
// it holds a mutex that another one needs. If that mutex may be held during a write, Apart reports
// the stall and retries. Any other stall fails the test, and so does running out of attempts.
func Apart(t *testing.T, play func()) {
	t.Helper()
	if dump, finished := TryApart(t, attempts, play); !finished {
		t.Errorf("virtual time stalled in all %d attempts:\n%s", attempts, dump)
	}
}

// TryApart is like Apart, but leaves it to the caller to handle a test that stalls in all of
// maxAttempts attempts. In that case it returns false and the last goroutine dump.
func TryApart(t *testing.T, maxAttempts int, play func()) (dump string, finished bool) {
	t.Helper()
	if os.Getenv(attemptVariable) != "" {
		fmt.Println(begun)
		play()
		return "", true
	}
	testenv.SkipIfShort(t, "simulates a cluster in a child process")
	for n := 1; n <= maxAttempts; n++ {
		out, still, err := attempt(t, n)
		others := othersLocks(out)
		hangs := diskWait.MatchString(out)
		switch {
		case still && others == "" && hangs:
			reportStall(t, n, maxAttempts)
			dump = out
			continue
		case still:
			t.Errorf("virtual time stalled in attempt %d (waiting for a disk: %v)\n%s\nGoroutines waiting for locks that must not be held during a write:\n%s", n, hangs, out, others)
		case err != nil:
			t.Errorf("attempt %d: %v\n%s", n, err, out)
		case !strings.Contains(out, begun):
			t.Errorf("the child process did not run the test:\n%s", out)
		case testing.Verbose():
			t.Log(strings.ReplaceAll(out, "\n", "\n| "))
		}
		return "", true
	}
	return dump, false
}

// reportStall logs an abandoned attempt. Since go test hides the log of a passing test, it also
// appends it to the file that SIM_RETRY_LOG names, which the Makefile prints.
func reportStall(t *testing.T, n, maxAttempts int) {
	t.Helper()
	line := fmt.Sprintf("STALLED %s: attempt %d of %d abandoned, because the store held a mutex while its disk hung", t.Name(), n, maxAttempts)
	t.Log(line)
	path := os.Getenv("SIM_RETRY_LOG")
	if path == "" {
		return
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o666)
	if err == nil {
		_, err = fmt.Fprintln(f, line)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		t.Error(err)
	}
}

// arguments have the test program run this test alone, with the flags of its own that it was given.
func arguments(t *testing.T) []string {
	only := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	args := []string{"-test.run=" + only, "-test.timeout=0", fmt.Sprint("-test.v=", testing.Verbose())}
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") {
			args = append(args, "-"+f.Name+"="+f.Value.String())
		}
	})
	return args
}

// attempt plays the test once. still: the process did nothing any more, and out has its goroutines.
func attempt(t *testing.T, n int) (out string, still bool, err error) {
	t.Helper()
	var text bytes.Buffer
	cmd := exec.CommandContext(t.Context(), os.Args[0], arguments(t)...)
	cmd.Env = append(os.Environ(), fmt.Sprint(attemptVariable, "=", n))
	cmd.Stdout, cmd.Stderr = &text, &text
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	const patience = 30 * time.Second
	look := time.NewTicker(patience)
	defer look.Stop()
	used := cpuOf(cmd.Process.Pid)
	for {
		select {
		case err := <-ended:
			return text.String(), still, err
		case <-look.C:
			now := cpuOf(cmd.Process.Pid)
			if now == used && now != "" && !still {
				still = true
				_ = cmd.Process.Signal(syscall.SIGQUIT) // it tells where it waits, and ends
			}
			used = now
		}
	}
}

// diskWait finds a write that waits for a disk that is slow or hangs, or for room.
var diskWait = regexp.MustCompile(`sim\.\(\*Disk\)\.wait|filesystem\.(await|patient\.)`)

// diskLock finds that Lock was called where locks are held over a write to the disk:
// by Pebble, also when a condition of its own has come to be, and where we put writes
// in an order.
var diskLock = regexp.MustCompile(`\n\s*sync\.\(\*Mutex\)\.Lock\(.*\n.*\n(\s*sync\.\(\*Cond\)\.Wait\(.*\n.*\n)?` +
	`\s*(github\.com/cockroachdb/pebble/v2|quorumta/cluster/(store|group/fold))\b`)

// cpuOf is the CPU time that a process has used, in words; "" where that is not
// known. It stands still, but for a tick, only when nothing runs.
func cpuOf(pid int) string {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return ""
	}
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) < 13 {
		return ""
	}
	return fields[11] + " " + fields[12] // utime and stime
}

// othersLocks are the goroutines that wait for a lock which nobody may hold while a
// disk hangs. Virtual time goes on only when all goroutines wait for something that
// the simulation knows, and a mutex is none: that is the price of a real Pebble.
func othersLocks(goroutines string) string {
	var others []string
	for g := range strings.SplitSeq(goroutines, "\n\n") {
		head, _, _ := strings.Cut(g, "\n")
		if strings.Contains(head, "sync.Mutex.Lock") && !diskLock.MatchString(g) {
			others = append(others, g)
		}
	}
	return strings.Join(others, "\n\n")
}
