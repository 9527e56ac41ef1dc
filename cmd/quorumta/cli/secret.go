package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"quorumta/internal/textfile"
)

// maxSecretBytes limits the line that is read from standard input.
const maxSecretBytes = 4096

// StdinIsTerminal reports whether standard input is a terminal.
func StdinIsTerminal() bool {
	_, err := unix.IoctlGetTermios(unix.Stdin, unix.TCGETS)
	return err == nil
}

// ReadSecret returns the next line of standard input, or "" at its end. On a terminal, it writes prompt to w and
// hides the input.
func ReadSecret(ctx context.Context, w io.Writer, prompt string) (string, error) {
	if saved, err := unix.IoctlGetTermios(unix.Stdin, unix.TCGETS); err == nil {
		hidden := *saved
		hidden.Lflag &^= unix.ECHO
		if err := unix.IoctlSetTermios(unix.Stdin, unix.TCSETS, &hidden); err != nil {
			return "", fmt.Errorf("cannot hide the input: %w", err)
		}
		defer func() {
			_ = unix.IoctlSetTermios(unix.Stdin, unix.TCSETS, saved) // fails only if the terminal is gone
			fmt.Fprintln(w)
		}()
		fmt.Fprint(w, prompt+": ")
	}
	return readLine(ctx)
}

// Confirm writes a question to w, and reports whether the next line of standard input answers it with yes.
func Confirm(ctx context.Context, w io.Writer, question string) (bool, error) {
	fmt.Fprint(w, question+" [y/N] ")
	answer, err := readLine(ctx)
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes", err
}

// readLine returns the next line of standard input, or "" at its end.
func readLine(ctx context.Context) (string, error) {
	var line []byte
	for next := make([]byte, 1); ctx.Err() == nil; { // one byte at a time, to leave the following lines unread
		// Poll for up to 100 ms, so that the loop notices when ctx is done.
		if ready, err := unix.Poll([]unix.PollFd{{Fd: int32(unix.Stdin), Events: unix.POLLIN}}, 100); ready == 0 || errors.Is(err, unix.EINTR) {
			continue // a blocking read could not be interrupted
		}
		switch _, err := os.Stdin.Read(next); {
		case errors.Is(err, io.EOF), err == nil && next[0] == '\n':
			return FirstLine(line), nil
		case err != nil:
			return "", fmt.Errorf("cannot read standard input: %w", err)
		case len(line) == maxSecretBytes:
			return "", UsageError{fmt.Sprintf("the line on standard input is longer than %d bytes", maxSecretBytes)}
		}
		line = append(line, next[0])
	}
	return "", errors.New("interrupted; nothing was changed")
}

// FirstLine returns the first line of a file's content, without a byte-order mark and a line ending.
func FirstLine(content []byte) string {
	line, _, _ := strings.Cut(string(textfile.Decode(content)), "\n")
	return strings.TrimSuffix(line, "\r")
}
