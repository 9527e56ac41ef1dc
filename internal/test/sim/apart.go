package sim

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	// attempts is how often a test is played whose time stands still.
	attempts = 6
	// attemptVariable has the number of the attempt, in the process that makes it.
	attemptVariable = "SIM_ATTEMPT"
	// begun is printed by that process when it has found the test.
	begun = "--- the attempt begins"
)

// Apart calls play in a process of its own, which runs this test alone. It is for tests in virtual
// time whose disks are slow, hang or are full. Their time stands still when one goroutine waits for
// the disk with a lock that another one wants. Then the test is played again if the lock is one that
// may be held over a write, and fails with its goroutines otherwise. Attempts count from 1.
func Apart(t *testing.T, play func(attempt int)) {
	t.Helper()
	if n, err := strconv.Atoi(os.Getenv(attemptVariable)); err == nil {
		fmt.Println(begun)
		play(n)
		return
	}
	for n := 1; ; n++ {
		out, still, err := attempt(t, n)
		others := othersLocks(out)
		hangs := diskWait.MatchString(out)
		switch {
		case still && n < attempts && others == "" && hangs:
			t.Log("time stood still: a disk hung under a lock; played again")
			continue
		case still:
			t.Errorf("time stood still (played %d times, a disk hangs: %v)\n%s\nWho waits for locks that nobody may hold over a write:\n%s", n, hangs, out, others)
		case err != nil:
			t.Errorf("%v (played %d times)\n%s", err, n, out)
		case !strings.Contains(out, begun):
			t.Errorf("the test was not played:\n%s", out)
		case testing.Verbose():
			t.Log(strings.ReplaceAll(out, "\n", "\n| "))
		}
		return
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
