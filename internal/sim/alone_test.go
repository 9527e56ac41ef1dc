package sim_test

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Each schedule is played in a process of its own: what the machines that it
// killed have left in memory goes with it, and a schedule whose time stands
// still can be told from one that is slow.
var inside = flag.Bool("inside", false, "play the schedule in this process")

// sleepless has disks go on that were to hang.
var sleepless = flag.Bool("sleepless", false, "no disk hangs")

const (
	// stills is how often a schedule may stand still before it fails.
	stills = 6
	// hanging is how often its disks hang: with some schedules time stands still each time.
	hanging = 2
)

// alone plays a schedule in a process of its own, and again where its time stood
// still through no fault of ours.
func alone(t *testing.T, seed uint64) {
	for n := 1; ; n++ {
		out, still, err := apart(t, seed, n > hanging)
		others := othersLocks(out)
		hangs := diskWait.MatchString(out)
		switch {
		case still && n < stills && others == "" && hangs:
			t.Log("time stood still: a disk hung under a lock; played again")
			continue
		case still:
			t.Errorf("time stood still (played %d times, a disk hangs: %v)\n%s\nWho waits for locks that nobody may hold over a write:\n%s", n, hangs, out, others)
		case err != nil:
			t.Errorf("%v (played %d times)\n%s", err, n, out)
		}
		return
	}
}

// apart plays a schedule in a process of its own. still: the process did
// nothing any more, and out has its goroutines.
func apart(t *testing.T, seed uint64, sleepless bool) (out string, still bool, err error) {
	t.Helper()
	var text bytes.Buffer
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestSchedules$", "-test.timeout=0", "-inside",
		fmt.Sprint("-seed=", seed), "-seeds=1", fmt.Sprint("-lasting=", *lasting), "-simlog="+*logTo, fmt.Sprint("-sleepless=", sleepless))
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

// diskWait finds a write that waits for a disk that hangs, or for room.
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
