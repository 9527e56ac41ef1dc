package measure

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Syncs counts the sync system calls made for one message.
type Syncs struct {
	// BeforeReply counts the calls that returned between the server's 354 and its final reply. All counts those in
	// the whole trace.
	BeforeReply int `json:"before_250"`
	All         int `json:"all"`
}

// syncCalls lists the system calls that flush file content.
const syncCalls = "fsync,fdatasync,sync_file_range,syncfs,sync,msync"

// TraceSyncs attaches strace to the groups' processes, calls send to send one message, and counts the syncs.
// It fails if strace is missing or cannot attach.
func TraceSyncs(ctx context.Context, groups []*Group, send func() error) (s Syncs, err error) {
	file, err := os.CreateTemp("", "syncs-")
	if err != nil {
		return s, err
	}
	defer os.Remove(file.Name())
	defer file.Close()
	args := []string{"-f", "-q", "-s", "256", "-o", file.Name(), "-e", "signal=none",
		"-e", "trace=" + syncCalls + ",write,writev,sendto,sendmsg"}
	for _, g := range groups {
		for _, pid := range g.PIDs() {
			args = append(args, "-p", strconv.Itoa(pid))
		}
	}
	cmd := exec.CommandContext(ctx, "strace", args...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGINT) }
	cmd.WaitDelay = 5 * time.Second
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	if err := cmd.Start(); err != nil {
		return s, fmt.Errorf("strace: %w: install the package strace", err)
	}
	err = waitTraced(ctx, cmd.Process.Pid, groups)
	if err == nil {
		err = send()
	}
	_ = cmd.Process.Signal(syscall.SIGINT) // detaches
	_ = cmd.Wait()
	if err != nil {
		return s, fmt.Errorf("trace syncs: %w: %s", err, bytes.TrimSpace(stderr.Bytes()))
	}
	return readSyncs(file)
}

// waitTraced waits until tracer has attached to every process.
func waitTraced(ctx context.Context, tracer int, groups []*Group) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for {
		if allTraced(tracer, groups) {
			return nil
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return errors.New("strace cannot attach; check that ptrace is permitted")
		}
	}
}

// allTraced reports whether tracer is attached to every live process in groups.
func allTraced(tracer int, groups []*Group) bool {
	for _, g := range groups {
		for _, pid := range g.PIDs() {
			if by := readField(procFile(pid, "status"), "TracerPid"); by != int64(tracer) && exists(procFile(pid, "stat")) {
				return false
			}
		}
	}
	return true
}

// readSyncs counts the syncs in strace output. A call interrupted by another thread takes two lines, "fsync(7
// <unfinished ...>" and "<... fsync resumed>", and is counted at the second.
func readSyncs(r io.Reader) (Syncs, error) {
	var s Syncs
	var saw354, saw250 bool // whether the 354 and the final 250 have been seen
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		_, line, _ := strings.Cut(lines.Text(), " ") // skip the thread ID
		call, rest, _ := strings.Cut(strings.TrimPrefix(strings.TrimSpace(line), "<... "), "(")
		call, _, _ = strings.Cut(call, " ")
		switch {
		case slices.Contains(strings.Split(syncCalls, ","), call):
			if strings.Contains(line, "<unfinished") {
				continue
			}
			s.All++
			if saw354 && !saw250 {
				s.BeforeReply++
			}
		case strings.Contains(rest, `"354`) || strings.Contains(rest, `\n354`): // pipelined: after other replies
			saw354 = true
		case strings.Contains(rest, `"250`) && saw354:
			saw250 = true
		}
	}
	if err := lines.Err(); err != nil {
		return s, fmt.Errorf("read the trace: %w", err)
	}
	return s, nil
}
