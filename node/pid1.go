package node

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

// RunAsInitIfPID1 acts as a container's init if the process has PID 1, and otherwise returns. It runs the program as a
// child, forwards signals, and exits with the child's status. It also reaps the orphans of transport commands,
// which would otherwise remain zombies.
func RunAsInitIfPID1() {
	if os.Getpid() != 1 {
		return
	}
	signals := make(chan os.Signal, 16)
	signal.Notify(signals)
	program, err := os.Executable()
	if err != nil {
		return // run without an init
	}
	child := exec.Command(program, os.Args[1:]...)
	child.Args[0] = os.Args[0]
	child.Stdin = os.Stdin
	child.Stdout = os.Stdout
	child.Stderr = os.Stderr
	if child.Start() != nil {
		return
	}
	for s := range signals {
		switch s {
		case syscall.SIGCHLD:
			if status, exited := reapChildren(child.Process.Pid); exited {
				os.Exit(status)
			}
		case syscall.SIGURG: // used by the Go runtime
		default:
			_ = child.Process.Signal(s)
		}
	}
}

// reapChildren collects all exited processes. It reports whether child was among them, and its exit status.
func reapChildren(child int) (status int, exited bool) {
	for {
		var s syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &s, syscall.WNOHANG, nil)
		if err == syscall.EINTR {
			continue
		}
		switch {
		case err != nil || pid <= 0:
			return status, exited
		case pid == child && s.Signaled():
			// Shells report a fatal signal in the same way.
			status = 128 + int(s.Signal())
			exited = true
		case pid == child:
			status = s.ExitStatus()
			exited = true
		}
	}
}
