package harness

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Node is one process of a cluster, running or not.
type Node struct {
	Name    string
	Config  string
	Cluster string // address for traffic between nodes
	SMTP    string
	Admin   string
	Metrics string
	// LogFile receives the output of all the node's runs.
	LogFile string

	binary string
	env    []string
	launch func(node string, cmd *exec.Cmd) error // nil: cmd.Start
	ports  *portRange                             // nil on a host of its own

	mu   sync.Mutex
	cmd  *exec.Cmd
	done chan struct{} // closed when cmd has exited
	err  error         // result of cmd.Wait
}

// SetBinary makes the node run binary from its next start.
func (n *Node) SetBinary(binary string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.binary = binary
}

// Start starts the process. It fails if the node is already running.
func (n *Node) Start() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.runningLocked() {
		return fmt.Errorf("node %s is already running", n.Name)
	}
	log, err := os.OpenFile(n.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return fmt.Errorf("open the log of %s: %w", n.Name, err)
	}
	cmd := exec.Command(n.binary, "serve", "--config", n.Config)
	cmd.Stderr = log
	cmd.Stdout = log
	cmd.Env = append(os.Environ(), n.env...)
	// Nodes must not outlive the benchmark.
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	start := cmd.Start
	if n.launch != nil {
		start = func() error { return n.launch(n.Name, cmd) }
	}
	if err := start(); err != nil {
		_ = log.Close()
		return fmt.Errorf("start %s: %w", n.Name, err)
	}
	done := make(chan struct{})
	n.cmd = cmd
	n.done = done
	go func() {
		err := cmd.Wait()
		_ = log.Close()
		n.mu.Lock()
		n.err = err
		n.mu.Unlock()
		close(done)
	}()
	return nil
}

// IsRunning reports whether the process exists, even if it is suspended.
func (n *Node) IsRunning() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.runningLocked()
}

func (n *Node) runningLocked() bool {
	if n.done == nil {
		return false
	}
	select {
	case <-n.done:
		return false
	default:
		return true
	}
}

// PID returns the process ID, or 0 if the node is not running.
func (n *Node) PID() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.runningLocked() {
		return 0
	}
	return n.cmd.Process.Pid
}

// Kill sends SIGKILL and waits for the process to exit.
func (n *Node) Kill() {
	// If the signal fails, the process is already exiting.
	_ = n.Signal(syscall.SIGKILL)
	<-n.exited()
}

// Signal sends a signal to the process.
func (n *Node) Signal(s os.Signal) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.runningLocked() {
		return fmt.Errorf("node %s is not running", n.Name)
	}
	return n.cmd.Process.Signal(s)
}

// Stop sends SIGTERM, waits for the process, and returns an error unless it exits with status 0.
func (n *Node) Stop(ctx context.Context) error {
	n.signalTerm()
	return n.wait(ctx)
}

func (n *Node) signalTerm() { _ = n.Signal(syscall.SIGTERM) }

// wait waits for the process to exit and returns its exit error.
func (n *Node) wait(ctx context.Context) error {
	select {
	case <-n.exited():
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.err
	case <-ctx.Done():
		return fmt.Errorf("node %s did not exit: %w", n.Name, ctx.Err())
	}
}

// exited returns a channel that is closed once the process is not running.
func (n *Node) exited() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.done == nil {
		never := make(chan struct{})
		close(never)
		return never
	}
	return n.done
}

// WaitReady waits until /readyz succeeds. It fails if the process exits or ctx is done.
func (n *Node) WaitReady(ctx context.Context) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		if n.ready(ctx) {
			return nil
		}
		select {
		case <-tick.C:
		case <-n.exited():
			return fmt.Errorf("node %s exited during startup: see %s", n.Name, n.LogFile)
		case <-ctx.Done():
			return fmt.Errorf("node %s is not ready: %w: see %s", n.Name, ctx.Err(), n.LogFile)
		}
	}
}

// ready reports whether /readyz returns 200.
func (n *Node) ready(ctx context.Context) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.Metrics+"/readyz", nil)
	if err != nil {
		return false
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return false
	}
	_ = res.Body.Close()
	return res.StatusCode == http.StatusOK
}

// Memory returns the process's current and peak resident memory, in bytes.
func (n *Node) Memory() (current, peak int64, err error) {
	pid := n.PID()
	if pid == 0 {
		return 0, 0, fmt.Errorf("node %s is not running", n.Name)
	}
	text, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/status")
	if err != nil {
		return 0, 0, err
	}
	for line := range strings.Lines(string(text)) {
		if v, ok := strings.CutPrefix(line, "VmRSS:"); ok {
			current = parseKilobytes(v)
		}
		if v, ok := strings.CutPrefix(line, "VmHWM:"); ok {
			peak = parseKilobytes(v)
		}
	}
	if peak == 0 {
		return 0, 0, errors.New("no VmHWM in /proc/PID/status")
	}
	return current, peak, nil
}

// CPU returns the CPU time that the process has used so far.
func (n *Node) CPU() (time.Duration, error) {
	text, err := os.ReadFile("/proc/" + strconv.Itoa(n.PID()) + "/stat")
	if err != nil {
		return 0, err
	}
	// The command name may contain anything, so count fields from the last parenthesis.
	fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
	if len(fields) < 13 {
		return 0, errors.New("/proc/PID/stat is too short")
	}
	user, _ := strconv.ParseInt(fields[11], 10, 64)
	system, _ := strconv.ParseInt(fields[12], 10, 64)
	const tick = 10 * time.Millisecond // USER_HZ is 100 on every Linux that Go runs on
	return time.Duration(user+system) * tick, nil
}

// parseKilobytes converts a /proc value such as "12 kB" to bytes.
func parseKilobytes(s string) int64 {
	k, _ := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(s), " kB"), 10, 64)
	return k << 10
}
