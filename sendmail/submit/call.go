package submit

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"quorumta/mail"
)

// A file whose name ends in callSuffix is a saved call: the unchecked arguments and input of a sendmail command that could
// not start. It consists of strings that each end with NUL, and then the input. The first string is callPrefix and the
// number of the others, which are the command's name and arguments.
const (
	callSuffix = ".call"
	callPrefix = "quorumta-client call "
)

// Call is a saved call. Only Args and Input come from the file's content.
type Call struct {
	// Dir is the directory of the file, Owner its UID, and At its modification time.
	Dir   DropDir
	Owner uint32
	At    time.Time
	// ID is for Message.ID. It stays the same, so that nodes recognize a retry, and does not reveal the file's name.
	ID string
	// Args starts with the name of the command.
	Args  []string
	Input *io.SectionReader
}

// CallReader converts a saved call to a message. An error is a temporary failure.
type CallReader func(*Call) (*Message, error)

// parseCall parses an open file that holds a saved call.
func parseCall(file *os.File, info os.FileInfo, owner uint32) (*Call, error) {
	r := bufio.NewReader(io.LimitReader(file, maxFileHeaderBytes))
	var offset int64
	next := func() (string, error) {
		text, err := r.ReadString(0)
		offset += int64(len(text))
		if errors.Is(err, io.EOF) {
			err = ErrNotMessageFile
		}
		return strings.TrimSuffix(text, "\x00"), err
	}
	first, err := next()
	if err != nil {
		return nil, err
	}
	digits, isCall := strings.CutPrefix(first, callPrefix)
	count, err := strconv.Atoi(digits)
	if !isCall || err != nil || count < 1 {
		return nil, ErrNotMessageFile
	}
	sum := sha256.Sum256([]byte(info.Name()))
	call := &Call{Dir: DropDir(filepath.Dir(file.Name())), Owner: owner, At: info.ModTime()}
	call.ID = strings.ToLower(base32.StdEncoding.EncodeToString(sum[:15]))
	for range count {
		arg, err := next()
		if err != nil {
			return nil, err
		}
		call.Args = append(call.Args, arg)
	}
	call.Input = io.NewSectionReader(file, offset, info.Size()-offset)
	return call, nil
}

// NewBounce returns a DSN that tells an account why its call is invalid. The recipients may be unknown, so it names the
// command line instead.
func (c *Call) NewBounce(account, host string, cause error) *Message {
	const maxQuoted, maxCommand = 64 << 10, 500
	start, _ := io.ReadAll(io.NewSectionReader(c.Input, 0, maxQuoted)) // the bounce is more important than the quotation
	start = bytes.ReplaceAll(bytes.ReplaceAll(start, []byte("\r"), nil), []byte("\n"), []byte("\r\n"))
	start = bytes.ReplaceAll(start, []byte{0}, nil)
	m := Message{At: c.At, From: account, Content: io.NewSectionReader(bytes.NewReader(start), 0, int64(len(start)))}
	shorten := func(text string) string { return strings.ToValidUTF8(text[:min(len(text), maxCommand)], "") }
	reply := mail.Reply{Code: 554, Enhanced: "5.6.0", Text: shorten(cause.Error())}
	return m.NewBounce([]RejectedRecipient{{To: shorten(strings.Join(c.Args, " ")), Reply: reply}}, c.ID, host, c.At)
}
