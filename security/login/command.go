package login

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

const (
	// maxCommands limits concurrently running commands.
	maxCommands = 16
	// waitDelay is how long to wait after the command exits for child processes that hold its input open.
	waitDelay = time.Second
)

// Command is a backend that runs an external program to check passwords.
type Command struct {
	line  []string
	start func(*exec.Cmd) error
	slots chan struct{}
	probeCache
}

// NewCommand returns a backend that runs line, a program and its arguments, without a shell. start must start
// the process in its own session and with minimal privileges.
func NewCommand(line []string, start func(*exec.Cmd) error) *Command {
	return &Command{line: line, start: start, slots: make(chan struct{}, maxCommands)}
}

// Close implements Backend.
func (c *Command) Close() error { return nil }

// Check implements Backend.
func (c *Command) Check(ctx context.Context, a Attempt) (Result, error) {
	x, err := c.verify(ctx, a)
	if err == nil && x.Login != "" {
		x, err = c.resolveAccount(ctx, a, x.Login, c.verify)
	}
	return x, err
}

// verify runs the program with the login and password on standard input, one per line. Exit status 0 accepts
// and 1 rejects. The output is discarded because it may contain the password.
func (c *Command) verify(ctx context.Context, a Attempt) (Result, error) {
	if strings.ContainsAny(a.Password, "\r\n") {
		return Result{Reason: "the password contains a line break, so it cannot be passed to a command"}, nil
	}
	select {
	case c.slots <- struct{}{}:
		defer func() { <-c.slots }()
	case <-ctx.Done():
		return Result{}, fmt.Errorf("%s: too many logins are waiting for this authentication command", c.line[0])
	}
	cmd := &exec.Cmd{Path: c.line[0], Args: c.line, Dir: "/", WaitDelay: waitDelay}
	cmd.Env = []string{"PATH=/usr/local/bin:/usr/bin:/bin"}
	if a.Client.IsValid() {
		cmd.Env = append(cmd.Env, "CLIENT_ADDRESS="+a.Client.String())
	}
	cmd.Stdin = strings.NewReader(a.Login + "\n" + a.Password + "\n")
	if err := c.start(cmd); err != nil {
		return Result{}, fmt.Errorf("cannot run %s: %w", c.line[0], err)
	}
	stop := context.AfterFunc(ctx, func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) })
	err := cmd.Wait()
	if !stop() {
		return Result{}, fmt.Errorf("%s: command timed out", c.line[0])
	}
	var exit *exec.ExitError
	switch {
	case err == nil || errors.Is(err, exec.ErrWaitDelay):
		return Result{Login: a.Login}, nil
	case errors.As(err, &exit) && exit.ExitCode() == 1:
		return Result{}, nil
	}
	return Result{}, fmt.Errorf("%s: %w; the command must exit with 0 to accept the password or 1 to reject it", c.line[0], err)
}
