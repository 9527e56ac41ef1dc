package measure

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Usage is a group's cumulative and current resource usage.
type Usage struct {
	// CPU is user plus system time.
	CPU time.Duration
	// WrittenBytes is the bytes written to block devices. An exited process counts only if its parent in the group
	// waited for it.
	WrittenBytes int64
	// MemoryBytes is the anonymous memory of the live processes in bytes, and Processes their number.
	MemoryBytes int64
	Processes   int
}

// Since returns the usage since an earlier reading. Memory and Processes keep their current values.
func (u Usage) Since(before Usage) Usage {
	u.CPU -= before.CPU
	u.WrittenBytes -= before.WrittenBytes
	return u
}

// Plus returns the sum of u and v.
func (u Usage) Plus(v Usage) Usage {
	return Usage{CPU: u.CPU + v.CPU, WrittenBytes: u.WrittenBytes + v.WrittenBytes, MemoryBytes: u.MemoryBytes + v.MemoryBytes,
		Processes: u.Processes + v.Processes}
}

// Usage returns the group's resource usage so far.
func (g *Group) Usage() (Usage, error) {
	var u Usage
	for _, pid := range g.PIDs() {
		// Processes may exit meanwhile, so read errors are ignored.
		if s, err := readStat(pid); err == nil && g.dir == "" {
			u.CPU += s.cpu
		}
		u.WrittenBytes += ioField(pid, "write_bytes")
		u.MemoryBytes += anonymousMemory(pid)
		u.Processes++
	}
	if g.dir == "" {
		return u, nil
	}
	cpu, err := g.cgroupCPU()
	u.CPU = cpu
	return u, err
}

// cgroupCPU returns the CPU time used by the group's cgroup.
func (g *Group) cgroupCPU() (time.Duration, error) {
	// cgroup v1 reports nanoseconds in cpuacct.usage, and v2 reports microseconds in cpu.stat.
	if !g.unified {
		text, err := os.ReadFile(filepath.Join(g.dir, "cpuacct.usage"))
		if err != nil {
			return 0, err
		}
		ns, err := strconv.ParseInt(string(bytes.TrimSpace(text)), 10, 64)
		return time.Duration(ns), err
	}
	text, err := os.ReadFile(filepath.Join(g.dir, "cpu.stat"))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if v, ok := strings.CutPrefix(line, "usage_usec "); ok {
			us, err := strconv.ParseInt(strings.TrimSpace(v), 10, 64)
			return time.Duration(us) * time.Microsecond, err
		}
	}
	return 0, fmt.Errorf("no usage_usec in the control group of %s", g.name)
}

// SelfCPU returns the CPU time of this process, which runs the load and the sink.
func SelfCPU() time.Duration {
	s, err := readStat(os.Getpid())
	if err != nil {
		return 0
	}
	return s.cpu
}

// stat holds values from /proc/PID/stat.
type stat struct {
	parent int
	cpu    time.Duration // including waited-for children
	zombie bool          // it has exited, but its parent has not waited for it
}

// tick is USER_HZ, 100 on every Linux that Go runs on.
const tick = 10 * time.Millisecond

var errShortStat = errors.New("/proc/PID/stat is too short")

// readStat parses /proc/PID/stat.
func readStat(pid int) (stat, error) {
	text, err := os.ReadFile(procFile(pid, "stat"))
	if err != nil {
		return stat{}, err
	}
	// The command name may contain anything, so count fields from the last parenthesis.
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
	if len(fields) < 15 {
		return stat{}, errShortStat
	}
	s := stat{zombie: fields[0] == "Z"}
	s.parent, _ = strconv.Atoi(fields[1])
	for _, f := range fields[11:15] { // utime stime cutime cstime
		n, _ := strconv.ParseInt(f, 10, 64)
		s.cpu += time.Duration(n) * tick
	}
	return s, nil
}

// procFile returns the path /proc/PID/name.
func procFile(pid int, name string) string { return "/proc/" + strconv.Itoa(pid) + "/" + name }

// ioField returns a value from /proc/PID/io, or 0 if it cannot be read.
func ioField(pid int, name string) int64 { return readField(procFile(pid, "io"), name) }

// anonymousMemory returns a process's anonymous resident memory in bytes.
func anonymousMemory(pid int) int64 { return readField(procFile(pid, "status"), "RssAnon") << 10 }

// readField returns the number on the "name:" line of a /proc file, or 0 if it cannot be read.
func readField(path, name string) int64 {
	text, err := os.ReadFile(path)
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(text)) {
		if v, ok := strings.CutPrefix(line, name+":"); ok {
			n, _ := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(v), " kB"), 10, 64)
			return n
		}
	}
	return 0
}
