package sim

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	// A process has stalled if it is idle in stallSamples consecutive samples, taken sampleInterval apart.
	sampleInterval = 100 * time.Millisecond
	stallSamples   = 5
)

// stallWatch detects that a process in virtual time has stalled. Such a process never waits for a real timer,
// so one of its threads is always runnable. Load on the machine cannot look like a stall: a thread that waits
// for a CPU or for a page from disk is not sleeping, and samples are counted instead of elapsed time.
type stallWatch struct {
	pid     int
	cpuTime string // CPU time at the last sample
	idle    int    // consecutive samples in which all threads were sleeping and no CPU time had been used
}

// sample inspects the process, and reports whether it has stalled.
func (w *stallWatch) sample() bool {
	_, used := readStat(fmt.Sprintf("/proc/%d/stat", w.pid))
	if used == w.cpuTime && allThreadsSleep(w.pid) {
		w.idle++
	} else {
		w.cpuTime = used
		w.idle = 0
	}
	return w.idle >= stallSamples
}

// allThreadsSleep reports whether every thread of the process is in an interruptible sleep.
func allThreadsSleep(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid)) // the pattern is valid
	for _, path := range threads {
		if state, _ := readStat(path); state != "S" {
			return false
		}
	}
	return len(threads) > 0
}

// readStat returns the scheduling state and the CPU time in a stat file (proc_pid_stat(5)), as opaque strings.
// Both are empty if the file cannot be read.
func readStat(path string) (state, cpuTime string) {
	stat, err := os.ReadFile(path)
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if err != nil || len(fields) < 13 {
		return "", ""
	}
	return fields[0], fields[11] + " " + fields[12] // utime and stime
}
