package rejoincmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"quorumta/cluster/store"
	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/internal/timeutil"
	"quorumta/mail"
)

const (
	// serviceUnit runs the node with the default configuration file.
	serviceUnit = "quorumta"
	// noSuchUnit is the exit status with which systemctl reports that a unit is not installed.
	noSuchUnit = 5
	// stopTimeout is how long a node may take to drain, as in serviceUnit. stopPollInterval is the time between checks.
	stopTimeout      = 90 * time.Second
	stopPollInterval = 20 * time.Millisecond
)

// nodeProcess stops and starts the local node.
type nodeProcess struct {
	file *config.File
	log  io.Writer
	// isService is set if systemd runs the node, and wasRunning if a process was using its data when the command began.
	isService, wasRunning bool
}

// findProcess determines how the node is run. It fails if the node is running and this command cannot stop it.
func findProcess(f *config.File, log io.Writer) (*nodeProcess, error) {
	p := &nodeProcess{file: f, log: log}
	p.isService = cli.HasSystemd() && isSameFile(f.Path(), cli.DefaultConfig)
	if p.isService && os.Geteuid() != 0 {
		return nil, errors.New("only root can stop and start the node's service; use sudo")
	}
	release, err := store.ClaimDir(f.DataDir)
	if err == nil {
		release()
		return p, nil
	}
	inUse, ok := errors.AsType[*store.InUseError](err)
	if !ok {
		return nil, err
	}
	p.wasRunning = true
	return p, checkStoppable(inUse)
}

// checkStoppable returns an error if the process that uses the data is out of reach, or is the main process of the container
// in which this command runs.
func checkStoppable(inUse *store.InUseError) error {
	if inUse.PID <= 1 || isSameFile("/proc/1/exe", fmt.Sprintf("/proc/%d/exe", inUse.PID)) {
		return fmt.Errorf("%w, then run this command in a new container with the same volume and address", inUse)
	}
	if err := syscall.Kill(inUse.PID, 0); errors.Is(err, syscall.EPERM) {
		return fmt.Errorf("%w, or use sudo", inUse)
	}
	return nil
}

// stop stops the node, and keeps it from starting until release is called.
func (p *nodeProcess) stop(ctx context.Context) (release func(), err error) {
	if p.isService {
		fmt.Fprintln(p.log, "stopping the service", serviceUnit)
		err := systemctl(ctx, "stop")
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == noSuchUnit {
			p.isService = false
		} else if err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	signaled := 0
	for {
		release, err := store.ClaimDir(p.file.DataDir)
		inUse, ok := errors.AsType[*store.InUseError](err)
		if !ok {
			return release, err
		}
		if inUse.PID != signaled {
			if err := p.terminate(inUse); err != nil {
				return nil, err
			}
			signaled = inUse.PID
		}
		if !timeutil.Sleep(ctx, stopPollInterval) {
			return nil, inUse
		}
	}
}

// terminate asks the process that uses the data to drain and exit.
func (p *nodeProcess) terminate(inUse *store.InUseError) error {
	if err := checkStoppable(inUse); err != nil {
		return err
	}
	fmt.Fprintf(p.log, "stopping the node (process %d)\n", inUse.PID)
	if err := syscall.Kill(inUse.PID, syscall.SIGTERM); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("cannot stop process %d: %w", inUse.PID, err)
	}
	return nil
}

// undoStop starts the node again if it was running, or returns an error that says to do so.
func (p *nodeProcess) undoStop(ctx context.Context) error {
	switch {
	case !p.wasRunning:
		return nil
	case p.isService:
		return systemctl(context.WithoutCancel(ctx), "start")
	}
	return fmt.Errorf("the node has been stopped; repeat the command, or start the node with quorumta serve --config %s", p.file.Path())
}

// start enables and starts the service.
func (p *nodeProcess) start(ctx context.Context) error {
	fmt.Fprintln(p.log, "starting the service", serviceUnit)
	if err := systemctl(ctx, "enable", "--now"); err != nil {
		return fmt.Errorf("%w; see journalctl -u quorumta", err)
	}
	return nil
}

// systemctl runs that program for serviceUnit.
func systemctl(ctx context.Context, args ...string) error {
	out, err := exec.CommandContext(ctx, "systemctl", append(args, serviceUnit)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("systemctl %s failed: %w: %s", args[0], err, mail.Printable(strings.TrimSpace(string(out))))
	}
	return nil
}

// isSameFile reports whether two paths lead to the same existing file.
func isSameFile(a, b string) bool {
	first, firstErr := os.Stat(a)
	second, secondErr := os.Stat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}

// lockCommand keeps a second command from working on the same node until unlock is called.
func lockCommand(f *config.File) (unlock func(), err error) {
	dir, err := os.Open(filepath.Dir(f.Path()))
	if err != nil {
		return nil, err
	}
	unlock = func() { _ = dir.Close() } // nothing was written
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		unlock()
		return nil, errors.New("nothing was changed: another quorumta cluster rejoin is running for this node")
	}
	return unlock, nil // some file systems cannot lock a directory
}
