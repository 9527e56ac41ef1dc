package encryption

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"

	"quorumta/internal/textfile"
)

const (
	// commandTimeout limits one run of a key command. It delays a node's start and its reloads.
	commandTimeout = 10 * time.Second
	// maxKeySourceBytes limits a key file and a command's output, in bytes.
	maxKeySourceBytes = 1 << 20
)

// KeyFileHeader starts a generated key file. A configuration push recognizes it, and leaves such a file out.
const KeyFileHeader = "# quorumta encryption keys, newest last. Mail cannot be recovered without its key.\n"

// KeySource says where keys come from. At most one of File and Command is set, and the zero value has no keys.
type KeySource struct {
	File string
	// Command is a program and its arguments. It inherits the environment, where key managers expect their
	// address and credentials.
	Command []string
	// Start starts Command as the proper account, in a process group of its own. Without it, no command is run.
	Start func(*exec.Cmd) error
}

// Enabled reports whether the source names a file or a command.
func (s KeySource) Enabled() bool { return s.File != "" || len(s.Command) > 0 }

// Load reads the keys. It returns a nil Ring if the source is not enabled.
func (s KeySource) Load(ctx context.Context) (*Ring, error) {
	var text []byte
	var origin string
	var err error
	switch {
	case s.File != "":
		origin = s.File
		text, err = readKeyFile(s.File)
	case len(s.Command) > 0:
		origin = "the output of " + s.Command[0]
		text, err = s.runCommand(ctx)
	default:
		return nil, nil
	}
	var ring *Ring
	if err == nil {
		ring, err = ParseRing(textfile.NormalizeSpaces(textfile.Decode(text)))
	}
	if err != nil {
		return nil, fmt.Errorf("cannot load the encryption keys from %s: %w", origin, err)
	}
	return ring, nil
}

// readKeyFile returns the content of a key file, which only its owner may access.
func readKeyFile(path string) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a FIFO must not block
	if err != nil {
		return nil, errors.Unwrap(err) // the caller names the path
	}
	defer func() { _ = f.Close() }()
	switch info, err := f.Stat(); {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, errors.New("it is not a regular file")
	case textfile.IsExposed(info):
		return nil, fmt.Errorf("other users can access it (mode %o); restrict it with chmod 600", info.Mode().Perm())
	}
	var text limitedBuffer
	_, err = io.Copy(&text, f)
	return text.data, err
}

// runCommand returns the standard output of a key command. Its standard error is discarded, because a script
// that traces its commands would print the keys there.
func (s KeySource) runCommand(ctx context.Context) ([]byte, error) {
	if s.Start == nil {
		return nil, errors.New("internal error: no account was chosen for the command")
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	var out limitedBuffer
	cmd := exec.CommandContext(ctx, s.Command[0], s.Command[1:]...)
	cmd.Dir = "/"
	cmd.Stdout = &out
	cmd.WaitDelay = time.Second
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if err := s.Start(cmd); err != nil {
		return nil, err
	}
	switch err := cmd.Wait(); {
	case out.exceeded:
		return nil, errTooLarge
	case err == nil, errors.Is(err, exec.ErrWaitDelay): // an agent that the command started may keep its output open
		return out.data, nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return nil, fmt.Errorf("the command did not finish within %v", commandTimeout)
	default:
		return nil, fmt.Errorf("%w; run the command as the node's user to see its messages", err)
	}
}

var errTooLarge = errors.New("it is too large for a list of keys")

// limitedBuffer collects up to maxKeySourceBytes bytes.
type limitedBuffer struct {
	data     []byte
	exceeded bool
}

// Write implements io.Writer.
func (b *limitedBuffer) Write(p []byte) (int, error) {
	b.exceeded = len(b.data)+len(p) > maxKeySourceBytes
	if b.exceeded {
		return 0, errTooLarge
	}
	b.data = append(b.data, p...)
	return len(p), nil
}
