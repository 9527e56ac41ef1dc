package local

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"quorumta/delivery/transport"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/taint"
)

var (
	// errBadMailboxName means that the address does not yield a valid mailbox name.
	errBadMailboxName = errors.New("the address is not a valid mailbox name")
	// errMisconfigured means that the transport is misconfigured.
	errMisconfigured = errors.New("transport is misconfigured")
)

// mailboxPath returns the absolute path of the mailbox for recipient i, from the path expression or, if that is nil,
// from the alias. It rejects addresses that could escape the intended directory.
func mailboxPath(path *policy.Text, m *transport.Message, i int) (string, error) {
	input := m.Source.PolicyInput(i)
	if path == nil {
		return parsePath(input.Data)
	}
	to := m.Recipients[i].Address
	for _, part := range []string{to.Local, to.Domain} {
		if strings.ContainsAny(part, "/\x00") || strings.HasPrefix(part, ".") {
			return "", errBadMailboxName
		}
	}
	text, err := path.EvalMarked(input)
	if err != nil {
		return "", fmt.Errorf("%w: %w", errMisconfigured, err)
	}
	return parsePath(text)
}

// parsePath validates a path from an expression or alias, which must be clean and absolute.
func parsePath(marked string) (string, error) {
	text, err := taint.SafePath(marked)
	if err != nil {
		return "", errBadMailboxName
	}
	if !filepath.IsAbs(text) || filepath.Clean(text) != strings.TrimSuffix(text, "/") {
		return "", fmt.Errorf(`%w: the mailbox path %q must be absolute and contain no ".", ".." or empty components`, errMisconfigured, text)
	}
	return filepath.Clean(text), nil
}

// fromLine returns the mbox "From " line (RFC 4155, appendix A). It uses local time, as other local programs
// do.
func fromLine(from mail.Address, now time.Time) string {
	sender := from.String()
	if from.IsNull() {
		sender = "MAILER-DAEMON"
	}
	return "From " + sender + " " + now.Format(time.ANSIC) + "\n"
}
