package inject

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// shaperCommandName is the hidden bench subcommand that runs ShaperCommand.Run. Shaping has its own process, because in the load
// generator packets would wait for other goroutines and the garbage collector.
const shaperCommandName = "lines"

// startShaper starts the process that delays the packets in queues. end makes it release all held packets and
// waits for it to exit.
func startShaper(s LinkShape, queues []*nfQueue) (end func() error, err error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	shape, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(program, shaperCommandName, "--shape", string(shape))
	for _, q := range queues {
		cmd.Args = append(cmd.Args, "--queue", strconv.Itoa(int(q.number)))
		fd, err := unix.FcntlInt(uintptr(q.fd), unix.F_DUPFD_CLOEXEC, 0)
		if err != nil {
			return nil, err
		}
		f := os.NewFile(uintptr(fd), "queue")
		defer f.Close() // the child has its own copy
		cmd.ExtraFiles = append(cmd.ExtraFiles, f)
	}
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return func() error { return errors.Join(stdin.Close(), cmd.Wait()) }, nil
}

// ShaperCommand holds the arguments of the hidden command.
type ShaperCommand struct {
	Shape string   `required:""`
	Queue []uint16 `required:""`
}

// Run delays packets until standard input is closed, and then releases those that it holds.
func (l *ShaperCommand) Run() error {
	var s LinkShape
	if err := json.Unmarshal([]byte(l.Shape), &s); err != nil {
		return fmt.Errorf("read the traffic shaping settings: %w", err)
	}
	ended := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		close(ended)
	}()
	debug.SetGCPercent(1000)
	runtime.LockOSThread()
	// Real-time priority keeps delays accurate when the CPUs are busy. Without the privilege, packets are
	// late.
	_ = unix.SchedSetAttr(0, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_FIFO,
		Flags: unix.SCHED_FLAG_RESET_ON_FORK, Priority: 10}, 0)
	var lines []linkShaper
	for i, number := range l.Queue {
		lines = append(lines, linkShaper{LinkShape: s, fd: 3 + i, number: number}) // after standard error
	}
	for {
		select {
		case <-ended:
			for i := range lines {
				lines[i].release(time.Now().Add(time.Hour))
			}
			return nil
		default:
		}
		waitForPackets(lines)
		for i := range lines {
			lines[i].read()
			lines[i].release(time.Now())
		}
	}
}

// maxWait is the longest time between checks for shutdown.
const maxWait = 50 * time.Millisecond

// waitForPackets blocks until a new packet is queued, a held one is due, or maxWait has passed.
func waitForPackets(lines []linkShaper) {
	limit := maxWait
	polled := make([]unix.PollFd, len(lines))
	for i, l := range lines {
		polled[i] = unix.PollFd{Fd: int32(l.fd), Events: unix.POLLIN}
		if len(l.held) > 0 {
			limit = min(limit, max(0, time.Until(l.held[0].due)))
		}
	}
	until := unix.NsecToTimespec(int64(limit))
	_, _ = unix.Ppoll(polled, &until, nil) // a signal may interrupt it
}
