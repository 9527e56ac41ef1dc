package local

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"quorumta/delivery/transport"
	"quorumta/internal/policy"
	"quorumta/mail"
)

var (
	// ErrAddress: the address does not make the name of a mailbox.
	ErrAddress = errors.New("the address is not a valid mailbox name")
	// ErrSetup: the configuration is at fault.
	ErrSetup = errors.New("transport is misconfigured")
)

// Place is the mailbox of the i-th recipient: an absolute path, as the expression has it, or an
// alias where path is nil. What comes with an address must not lead out of the place that the
// operator has meant.
func Place(path *policy.Text, m *transport.Message, i int) (string, error) {
	facts := m.Again.Facts(i)
	if path == nil {
		return parsePath(facts.Data)
	}
	to := m.Recipients[i].Address
	for _, part := range []string{to.Local, to.Domain} {
		if strings.ContainsAny(part, "/\x00") || strings.HasPrefix(part, ".") {
			return "", ErrAddress
		}
	}
	text, err := path.Marked(facts)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrSetup, err)
	}
	return parsePath(text)
}

// parsePath reads the path that an expression or an alias says.
func parsePath(marked string) (string, error) {
	text, err := policy.Path(marked)
	if err != nil {
		return "", ErrAddress
	}
	if !filepath.IsAbs(text) || filepath.Clean(text) != strings.TrimSuffix(text, "/") {
		return "", fmt.Errorf("%w: %q is not a clean absolute path", ErrSetup, text)
	}
	return filepath.Clean(text), nil
}

// FromLine is the first line of a message in mbox's form (RFC 4155, appendix A, in
// local time, as programs on the same machine write it).
func FromLine(from mail.Address, now time.Time) string {
	who := from.String()
	if from.IsNull() {
		who = "MAILER-DAEMON"
	}
	return "From " + who + " " + now.Format(time.ANSIC) + "\n"
}
