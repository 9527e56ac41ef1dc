package sim

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"runtime/pprof"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorumta/internal/testenv"
)

const (
	// childVariable is the environment variable that marks the child process.
	childVariable = "SIM_CHILD"
	// startMarker is printed by the child process when it reaches the test.
	startMarker = "--- the child process has reached the test"
	// stallSignal tells the child process that it has stalled.
	stallSignal = syscall.SIGUSR1
	// deadlockSignals is the number of consecutive stalls without a blocked disk that fail the test.
	deadlockSignals = 4
)

// InSubprocess calls run in a child process that runs only this test. It is for tests in virtual time whose disks
// are slow, hung or full. Virtual time stalls if one goroutine waits for the disk while it holds a mutex that
// another one needs. If that mutex may be held during a write, the disks are unblocked for an instant and the test
// continues. Any other stall fails the test, and so does one that persists.
func (s *StallResolver) InSubprocess(t *testing.T, run func()) {
	t.Helper()
	if os.Getenv(childVariable) != "" {
		stalls := make(chan os.Signal, 1)
		signal.Notify(stalls, stallSignal)
		go s.resolve(stalls) // until the process exits, because cleanups can stall too
		fmt.Println(startMarker)
		run()
		return
	}
	testenv.SkipIfShort(t, "simulates a cluster in a child process")
	switch out, err := runChild(t); {
	case err != nil:
		t.Errorf("the child process failed: %v\n%s", err, out)
	case !strings.Contains(out, startMarker):
		t.Errorf("the child process did not run the test:\n%s", out)
	case testing.Verbose():
		t.Log(strings.ReplaceAll(out, "\n", "\n| "))
	}
}

// resolve unblocks the disks after each signal. If they are not the cause, it prints all goroutines and ends
// the process.
func (s *StallResolver) resolve(stalls <-chan os.Signal) {
	unexplained := 0
	for range stalls {
		var dump strings.Builder
		_ = pprof.Lookup("goroutine").WriteTo(&dump, 2) // a strings.Builder does not fail
		others := unexpectedLockWaiters(dump.String())
		if others == "" && s.unblockDisks() {
			fmt.Println("virtual time stalled; the disks were unblocked for an instant")
			unexplained = 0
			continue
		}
		unexplained++
		if unexplained < deadlockSignals {
			continue
		}
		cause := "no disk is blocked, so this is a deadlock"
		if others != "" {
			cause = "these goroutines wait for locks that must not be held during a write:\n" + others
		}
		fmt.Printf("%s\nvirtual time stalled: %s\n", &dump, cause)
		os.Exit(1)
	}
}

// childArgs returns the arguments that make the test binary run only this test, with the same custom flags.
func childArgs(t *testing.T) []string {
	only := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	args := []string{"-test.run=" + only, "-test.timeout=0", fmt.Sprint("-test.v=", testing.Verbose())}
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") {
			args = append(args, "-"+f.Name+"="+f.Value.String())
		}
	})
	return args
}

// runChild runs the test in a child process, signals each stall to it, and returns its output.
func runChild(t *testing.T) (string, error) {
	t.Helper()
	var text bytes.Buffer
	cmd := exec.CommandContext(t.Context(), os.Args[0], childArgs(t)...)
	cmd.Env = append(os.Environ(), childVariable+"=1")
	cmd.Stdout = &text
	cmd.Stderr = &text
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	ticker := time.NewTicker(sampleInterval)
	defer ticker.Stop()
	watch := stallWatch{pid: cmd.Process.Pid}
	for {
		select {
		case err := <-ended:
			return text.String(), err
		case <-ticker.C:
			if watch.sample() {
				watch.idle = 0
				_ = cmd.Process.Signal(stallSignal) // fails only if the process has exited
			}
		}
	}
}

// diskLock matches a goroutine that is waiting for a mutex that may be held during a disk write: Pebble's,
// including after a Cond.Wait, or one of ours that orders writes.
var diskLock = regexp.MustCompile(`\n\s*sync\.\(\*Mutex\)\.Lock\(.*\n.*\n(\s*sync\.\(\*Cond\)\.Wait\(.*\n.*\n)?` +
	`\s*(github\.com/cockroachdb/pebble/v2|\S+/cluster/(store|group/fold))\b`)

// unexpectedLockWaiters returns the goroutines in a dump that wait for a mutex that must not be held while a
// disk hangs. Virtual time advances only when all goroutines are durably blocked, and waiting for a mutex does
// not count. This limitation comes with running the real Pebble.
func unexpectedLockWaiters(goroutines string) string {
	var others []string
	for g := range strings.SplitSeq(goroutines, "\n\n") {
		head, _, _ := strings.Cut(g, "\n")
		if strings.Contains(head, "sync.Mutex.Lock") && !diskLock.MatchString(g) {
			others = append(others, g)
		}
	}
	return strings.Join(others, "\n\n")
}
