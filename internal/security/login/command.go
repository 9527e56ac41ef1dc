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
	// mostCommands run at once.
	mostCommands = 16
	// grace is how long is waited for what a command has left behind.
	grace = time.Second
)

// Command asks a program of the operator's.
type Command struct {
	line   []string
	start  func(*exec.Cmd) error
	places chan struct{}
	habits
}

// NewCommand makes a back end of a program and its arguments; no shell reads them. start
// starts it in a session of its own, with no more rights than it needs.
func NewCommand(line []string, start func(*exec.Cmd) error) *Command {
	return &Command{line: line, start: start, places: make(chan struct{}, mostCommands)}
}

// Close implements BackEnd.
func (c *Command) Close() error { return nil }

// Check implements BackEnd.
func (c *Command) Check(ctx context.Context, a Attempt) (Answer, error) {
	x, err := c.verify(ctx, a)
	if err == nil && x.Login != "" {
		x, err = c.account(ctx, a, x.Login, c.verify)
	}
	return x, err
}

// verify runs the program. It reads the login and the password from its
// standard input, a line each, and ends with 0 where they fit and 1 where not. What it
// prints is for nobody: the password may be in it.
func (c *Command) verify(ctx context.Context, a Attempt) (Answer, error) {
	if strings.ContainsAny(a.Password, "\r\n") {
		return Answer{Why: "a password that contains a line break cannot be passed to a command"}, nil
	}
	select {
	case c.places <- struct{}{}:
		defer func() { <-c.places }()
	case <-ctx.Done():
		return Answer{}, fmt.Errorf("%s: too many logins are waiting for the command", c.line[0])
	}
	cmd := &exec.Cmd{Path: c.line[0], Args: c.line, Dir: "/", WaitDelay: grace}
	cmd.Env = []string{"PATH=/usr/local/bin:/usr/bin:/bin"}
	if a.Client.IsValid() {
		cmd.Env = append(cmd.Env, "CLIENT_ADDRESS="+a.Client.String())
	}
	cmd.Stdin = strings.NewReader(a.Login + "\n" + a.Password + "\n")
	if err := c.start(cmd); err != nil {
		return Answer{}, fmt.Errorf("run %s: %w", c.line[0], err)
	}
	stop := context.AfterFunc(ctx, func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) })
	err := cmd.Wait()
	if !stop() {
		return Answer{}, fmt.Errorf("%s: command timed out", c.line[0])
	}
	var exit *exec.ExitError
	switch {
	case err == nil || errors.Is(err, exec.ErrWaitDelay):
		return Answer{Login: a.Login}, nil
	case errors.As(err, &exit) && exit.ExitCode() == 1:
		return Answer{}, nil
	}
	return Answer{}, fmt.Errorf("%s: %w; the command must exit with 0 to accept the password or 1 to reject it", c.line[0], err)
}
