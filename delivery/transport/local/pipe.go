package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/sys/unix"

	"quorumta/delivery/transport"
	"quorumta/internal/runas"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/taint"
)

// PipeOptions configure a Pipe. Zero values have defaults only where noted.
type PipeOptions struct {
	// Command is the path of the program, and Arguments are its arguments. If Command is empty, both come from
	// the alias.
	Command   string
	Arguments []*policy.Template
	// Environment holds additional environment variables.
	Environment map[string]*policy.Template
	Owner       runas.User
	// Account yields the user for each recipient. If nil, Owner runs all commands.
	Account *policy.Text
	// AllowLeadingDash allows untrusted input to start an argument with a dash.
	AllowLeadingDash bool
	// AllowSetuid allows the command to gain privileges through set-user-ID programs.
	AllowSetuid bool
	// FromLine prepends an mbox-style "From sender date" line.
	FromLine bool
	// Timeout limits the command's run time. The default is 1 hour.
	Timeout time.Duration
	// Output is how many bytes of the command's output are kept. The default is 4,000.
	MaxOutputBytes int
	// TemporaryStatuses lists the exit statuses that defer the message. The default is 71 (EX_OSERR) to 75
	// (EX_TEMPFAIL).
	TemporaryStatuses []int
	// MaxProcesses limits concurrent commands. The default is 10.
	MaxProcesses int
	// Spool is the directory for temporary files; "" means the system default.
	Spool string
	// InMemory keeps the input of a command off the disk. The command reads it, so it cannot be encrypted.
	InMemory bool
	// Headers yields the fields that record the delivery.
	Headers Headers
}

// Pipe delivers a message to a command's standard input. It implements transport.Opener.
//
// It starts one process per recipient, without a shell, in a new session, as the configured user and without the
// node's privileges.
//
// The message is first copied to an unlinked file, so the content is fully read before the command starts. The point
// of no return is the start of the command, since it may act on its arguments alone. The exit status determines the
// result (sysexits.h). A command that is killed on timeout or shutdown may have done its work, so its delivery is in
// doubt.
//
// A Pipe is safe for concurrent use, and limits the number of running commands.
type Pipe struct {
	o     PipeOptions
	slots *semaphore.Weighted
}

// NewPipe returns a pipe transport, with defaults applied to o.
func NewPipe(o PipeOptions) *Pipe {
	if o.Timeout == 0 {
		o.Timeout = time.Hour
	}
	if o.MaxOutputBytes == 0 {
		o.MaxOutputBytes = 4000
	}
	if o.TemporaryStatuses == nil {
		// EX_OSERR to EX_TEMPFAIL in sysexits.h.
		o.TemporaryStatuses = []int{71, 72, 73, 74, 75}
	}
	if o.MaxProcesses == 0 {
		o.MaxProcesses = 10
	}
	return &Pipe{o: o, slots: semaphore.NewWeighted(int64(o.MaxProcesses))}
}

// Open implements transport.Opener. It waits for a free process slot.
func (t *Pipe) Open(ctx context.Context) (transport.Conn, error) {
	if err := t.slots.Acquire(ctx, 1); err != nil {
		return nil, &transport.Error{Err: err, Local: true}
	}
	return &pipeConn{t}, nil
}

// pipeConn holds one process slot.
type pipeConn struct{ *Pipe }

// Peer implements transport.Conn.
func (c *pipeConn) Peer() transport.Peer {
	return transport.Peer{Host: c.o.Command, FinalDelivery: true, MaxRecipients: 1}
}

// Closed implements transport.Conn.
func (c *pipeConn) Closed() bool { return false }

// Close implements transport.Conn.
func (c *pipeConn) Close(context.Context) { c.slots.Release(1) }

// Send implements transport.Conn, for a message of one recipient.
func (c *pipeConn) Send(ctx context.Context, m *transport.Message) (transport.Result, error) {
	res := transport.Result{Rcpts: make([]mail.Reply, 1), Finals: make([]mail.Reply, 1)}
	cmd, runAs, err := c.buildCommand(m)
	switch {
	case errors.Is(err, errLeadingDash):
		res.Finals[0] = mail.Reply{Code: 553, Enhanced: "5.1.3", Text: err.Error()}
		if !strings.HasPrefix(m.Recipients[0].Address.Local, "-") && strings.HasPrefix(m.From.Local, "-") {
			res.Finals[0].Enhanced = "5.1.7" // the sender address is at fault
		}
		return res, nil
	case err != nil:
		res.Finals[0] = mail.Reply{Code: 451, Enhanced: "4.3.5", Text: err.Error()}
		return res, nil
	}
	input, err := c.spoolMessage(m)
	var e *transport.Error
	switch {
	case errors.As(err, &e):
		return res, err
	case err != nil:
		res.Finals[0] = mail.Reply{Code: 451, Enhanced: "4.3.1", Text: "failed to prepare the message for the command: " + err.Error()}
		return res, nil
	}
	defer func() { _ = input.Close() }()
	output := &outputBuffer{limit: c.o.MaxOutputBytes}
	cmd.Stdin = input
	cmd.Stdout = output
	cmd.Stderr = output
	if err := m.CheckFence(); err != nil {
		return res, err
	}
	if err := runAs.Start(cmd, c.o.AllowSetuid); err != nil {
		res.Finals[0] = mail.Reply{Code: 451, Enhanced: "4.3.5", Text: fmt.Sprintf("cannot run the command as %s: %v", runAs, err)}
		return res, nil
	}
	res.DotSent = true
	status, err := c.wait(ctx, cmd)
	if err != nil {
		return res, err
	}
	res.Finals[0] = c.exitReply(status, output.String())
	return res, nil
}

// buildCommand returns the command for the message's recipient, and the user to run it as.
func (c *pipeConn) buildCommand(m *transport.Message) (cmd *exec.Cmd, runAs runas.User, err error) {
	policyInput := m.Source.PolicyInput(0)
	line, err := c.commandLine(policyInput)
	if err != nil {
		return nil, runAs, err
	}
	runAs, err = c.runAsUser(policyInput)
	if err != nil {
		return nil, runAs, err
	}
	cmd = &exec.Cmd{Path: line[0], Args: line, Dir: "/"}
	cmd.Env = baseEnvironment(m, policyInput, runAs)
	for name, x := range c.o.Environment {
		value, err := x.EvalEscaped(policyInput, func(_, _, value string) (string, error) { return value, nil })
		if err != nil {
			return nil, runAs, err
		}
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	cmd.WaitDelay = killGrace // do not wait for children that inherited the output
	return cmd, runAs, nil
}

// runAsUser returns the user that runs the command for a recipient. An account name may be untrusted input, so
// it must not be numeric, include a group or resolve to root.
func (c *pipeConn) runAsUser(f *policy.Input) (runas.User, error) {
	if c.o.Account == nil {
		return c.o.Owner, nil
	}
	name, err := c.o.Account.Eval(f)
	if err != nil {
		return runas.User{}, fmt.Errorf("cannot determine the account that runs the command: %w", err)
	}
	if strings.Trim(name, "+-0123456789") == "" || strings.Contains(name, ":") {
		return runas.User{}, fmt.Errorf("cannot run the command as %q: not a valid account name", name)
	}
	runAs, err := runas.LookupUser(name)
	switch {
	case err != nil:
		return runAs, err
	case runAs.UID() == 0:
		return runAs, errors.New("refusing to run the command as root; alias this recipient to another user")
	}
	return runAs, runAs.CheckPermitted()
}

// commandLine returns the program's path and arguments. After a configured "--", arguments may start with a
// dash.
func (c *pipeConn) commandLine(f *policy.Input) ([]string, error) {
	if c.o.Command == "" {
		return c.aliasCommandLine(f)
	}
	line := []string{c.o.Command}
	allowDash := c.o.AllowLeadingDash
	for _, a := range c.o.Arguments {
		value, err := expandArgument(a, f, allowDash)
		if err != nil {
			return nil, err
		}
		line = append(line, value)
		allowDash = allowDash || a.String() == "--"
	}
	return line, nil
}

// aliasCommandLine splits the command that an alias names. A router may have inserted untrusted addresses into
// it, so it rejects those that would look like options.
func (c *pipeConn) aliasCommandLine(f *policy.Input) ([]string, error) {
	line, err := splitCommand(taint.SafeCommand(f.Data))
	if err != nil || c.o.AllowLeadingDash {
		return line, err
	}
	for _, word := range line[1:] {
		if word == "--" {
			break
		}
		for _, untrusted := range []string{f.Rcpt.Local, f.Sender.Local} {
			if strings.HasPrefix(untrusted, "-") && strings.HasPrefix(word, untrusted) {
				return nil, fmt.Errorf("%w: %s", errLeadingDash, word)
			}
		}
	}
	return line, nil
}

// baseEnvironment returns the variables that every command gets, named as in Exim's pipe transport. Nothing is
// inherited from the node.
func baseEnvironment(m *transport.Message, f *policy.Input, o runas.User) []string {
	env := []string{
		"PATH=/usr/local/bin:/usr/bin:/bin", "SHELL=/bin/sh",
		"LOCAL_PART=" + f.Rcpt.Local, "DOMAIN=" + f.Rcpt.Domain, "RECIPIENT=" + f.Rcpt.String(),
		"SENDER=" + m.From.String(), "MESSAGE_ID=" + string(m.ID),
	}
	if o.Name != "" {
		env = append(env, "USER="+o.Name, "LOGNAME="+o.Name, "HOME="+o.Home())
	}
	return env
}

// spoolMessage writes the message to an unlinked temporary file and returns it rewound. The file is not
// synced, since it is needed only while the command runs.
func (c *pipeConn) spoolMessage(m *transport.Message) (*os.File, error) {
	f, err := c.createInput()
	if err != nil {
		return nil, err
	}
	if c.o.FromLine {
		_, err = io.WriteString(f, fromLine(m.From, time.Now()))
	}
	if err == nil {
		_, _, err = c.o.Headers.WriteMessage(f, m, 0, m.Content)
	}
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return f, nil
}

// createInput returns an empty file without a name. Unlike a pipe, a file cannot give the command half a message
// if the node dies.
func (c *pipeConn) createInput() (*os.File, error) {
	if c.o.InMemory {
		fd, err := unix.MemfdCreate("message", unix.MFD_CLOEXEC)
		if err != nil {
			return nil, os.NewSyscallError("memfd_create", err)
		}
		return os.NewFile(uintptr(fd), "message"), nil
	}
	f, err := os.CreateTemp(c.o.Spool, "pipe")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// killGrace is the time between SIGTERM and SIGKILL.
const killGrace = 5 * time.Second

// wait waits for the command to exit. On timeout or cancellation it kills the process group and returns an
// *Error.
func (c *pipeConn) wait(ctx context.Context, cmd *exec.Cmd) (*os.ProcessState, error) {
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	timer := time.NewTimer(c.o.Timeout)
	defer timer.Stop()
	var cause error
	isLocal := false
	select {
	case <-exited:
		return cmd.ProcessState, nil
	case <-timer.C:
		cause = fmt.Errorf("the command timed out after %v and was killed", c.o.Timeout)
	case <-ctx.Done():
		cause = context.Cause(ctx)
		isLocal = true
	}
	group := -cmd.Process.Pid
	_ = syscall.Kill(group, syscall.SIGTERM)
	last := time.AfterFunc(killGrace, func() { _ = syscall.Kill(group, syscall.SIGKILL) })
	<-exited
	last.Stop()
	_ = syscall.Kill(group, syscall.SIGKILL) // kill any remaining children
	return nil, &transport.Error{Phase: transport.PhaseDot, Err: cause, Local: isLocal}
}
