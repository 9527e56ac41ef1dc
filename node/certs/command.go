package certs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	// commandTimeout limits one run of the command, which may wait for its change to propagate.
	commandTimeout = 5 * time.Minute
	// maxLoggedBytes limits the error output that is logged.
	maxLoggedBytes = 2000
)

// commandProvider changes records by running a program with three more arguments: "present" or "cleanup", the record's
// name and its text.
type commandProvider struct {
	argv  []string
	start func(*exec.Cmd) error
	log   *slog.Logger
}

// resolveName implements provider. Following aliases is up to the program.
func (commandProvider) resolveName(_ context.Context, name string) (string, error) { return name, nil }

// add implements provider.
func (c commandProvider) add(ctx context.Context, r txtRecord) error { return c.run(ctx, "present", r) }

// remove implements provider.
func (c commandProvider) remove(ctx context.Context, r txtRecord) error {
	return c.run(ctx, "cleanup", r)
}

// run runs the program. Its error output is logged but not returned, since every viewer can read the error.
func (c commandProvider) run(ctx context.Context, action string, r txtRecord) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	var output truncatingBuffer
	cmd := &exec.Cmd{
		Path: c.argv[0], Args: slices.Concat(c.argv, []string{action, r.name, r.text}),
		Env: os.Environ(), Dir: "/", Stderr: &output, WaitDelay: time.Second,
	}
	if err := c.start(cmd); err != nil {
		return fmt.Errorf("cannot run %s: %w", c.argv[0], err)
	}
	stop := context.AfterFunc(ctx, func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) })
	err := cmd.Wait()
	if !stop() {
		err = ctx.Err()
	}
	if err == nil || errors.Is(err, exec.ErrWaitDelay) {
		return nil
	}
	c.log.Warn("the command for ACME challenges failed", "command", c.argv[0], "action", action, "output", strings.TrimSpace(string(output)))
	return fmt.Errorf("%s %s: %w; the node's log has its output", c.argv[0], action, err)
}

// truncatingBuffer keeps the first maxLoggedBytes that are written to it.
type truncatingBuffer []byte

// Write implements io.Writer.
func (b *truncatingBuffer) Write(p []byte) (int, error) {
	*b = append(*b, p[:min(len(p), maxLoggedBytes-len(*b))]...)
	return len(p), nil
}
