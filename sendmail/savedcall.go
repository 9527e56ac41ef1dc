package sendmail

import (
	"errors"
	"io"
	"strings"

	"quorumta/sendmail/submit"
)

// ReadCall is the submit.CallReader. It treats a saved call as the command would have, on behalf of the file's owner. The
// caller has long been told that the message was sent, so the result of an invalid call is a bounce to that account.
func ReadCall(call *submit.Call) (*submit.Message, error) {
	caller := lookupAccount(int(call.Owner))
	m, err := readCall(call, caller)
	invalid, ok := errors.AsType[*exitError](err)
	if !ok || invalid.Status == exitIOErr {
		return m, err
	}
	return call.NewBounce(caller.Name, mailHostname(), invalid), nil
}

// readCall returns the message of a saved call.
func readCall(call *submit.Call, caller Account) (*submit.Message, error) {
	if call.Input.Size() > maxCallBytes {
		return nil, exitErrorf(exitDataErr, "the message is larger than %d bytes", maxCallBytes)
	}
	c, err := ParseCommandLine(call.Args[0], call.Args[1:])
	if err != nil {
		return nil, err
	}
	if c.Mode != ModeDeliver {
		return nil, exitErrorf(exitUsage, "the options %q do not send a message", strings.Join(call.Args[1:], " "))
	}
	c.tempDir = string(call.Dir)
	m, err := c.ReadMessage(io.NewSectionReader(call.Input, 0, call.Input.Size()), caller, call.At)
	if err != nil {
		return nil, err
	}
	m.ID = call.ID
	if err := m.Validate(); err != nil {
		m.CloseContent()
		return nil, submissionFailure(err)
	}
	return m, nil
}

// maxCallBytes limits the input of a saved call, and so the work that a sparse file can cause.
const maxCallBytes = 1 << 30
