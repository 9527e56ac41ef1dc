package sendmail

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"quorumta/internal/sendmail/submit"
	"quorumta/mail"
	"quorumta/mail/header"
)

// Account is who calls.
type Account struct {
	// Name is that of the account, and FullName what people call its owner.
	Name, FullName string
}

// Message reads the message that a call is about.
func (c *Call) Message(r io.Reader, caller Account, now time.Time) (*submit.Message, error) {
	if len(c.Arguments) == 0 && !c.InHeader {
		return nil, Fail(Usage, "no recipients: list them after the options, or use -t to read them from the header")
	}
	m := &submit.Message{
		ID: strings.ToLower(rand.Text()), At: now, Name: c.Name,
		Notify: c.Notify, Return: c.Return, EnvelopeID: c.EnvelopeID, Queued: c.Queued,
	}
	in := &input{r: bufio.NewReaderSize(r, longestLine), dots: c.Dots}
	h, err := in.header()
	if err != nil {
		return nil, reading(err)
	}
	if err := c.from(m, in.from, caller); err != nil {
		return nil, err
	}
	m.To = c.Recipients()
	switch {
	case c.InHeader && c.exim: // it takes the arguments away from those that the header names
		m.To = without(recipients(h), m.To)
	case c.InHeader:
		m.To = append(m.To, recipients(h)...)
	}
	if m.To = once(m.To); len(m.To) == 0 {
		return nil, Fail(Data, "no recipients found in the message header")
	}
	var s store
	defer s.discard()
	w := bufio.NewWriterSize(&s, 32<<10)
	_, _ = w.Write(h.Bytes()) // an error stays with w
	if err := errors.Join(in.body(w), w.Flush()); err != nil {
		return nil, reading(err)
	}
	m.Content = s.content()
	return m, nil
}

// without leaves out addresses, however they are written.
func without(all, others []string) []string {
	return slices.DeleteFunc(all, func(a string) bool {
		return slices.ContainsFunc(others, func(b string) bool { return mail.Fold(a) == mail.Fold(b) })
	})
}

// Recipients are those among the arguments.
func (c *Call) Recipients() []string {
	var all []string
	for _, text := range c.Arguments {
		all = append(all, addresses(text)...)
	}
	return all
}

func reading(err error) error {
	if _, ok := errors.AsType[*Failure](err); ok {
		return err
	}
	return &Failure{InOut, fmt.Errorf("cannot read the message: %w", err)}
}

// from says who sends: -f, else the first line of UUCP, else who calls.
func (c *Call) from(m *submit.Message, first string, caller Account) error {
	switch {
	case c.Sender != nil:
		given := strings.TrimSpace(*c.Sender)
		if given == "" || given == "<>" {
			return nil
		}
		list := addresses(given)
		if len(list) != 1 {
			return Fail(Data, "-f %q is not a valid address", given)
		}
		m.From = list[0]
	case c.uucp && first != "":
		m.From = first
	default:
		m.From = caller.Name
	}
	if m.From == caller.Name {
		m.Name = cmp.Or(m.Name, caller.FullName)
	}
	return nil
}

// addresses are those in a list, as they stand between < and >. Those without a domain are as
// they were written, whatever that is: nobody is left out unseen.
func addresses(list string) []string {
	var all []string
	for _, m := range header.Mailboxes(list) {
		all = append(all, m.Address(list))
	}
	for _, m := range header.Bare(list) {
		all = append(all, strings.NewReplacer("\r\n", "").Replace(list[m.AddrStart:m.AddrEnd]))
	}
	return all
}

// recipients are those in a header: of who has sent it on last, if somebody has.
func recipients(h header.Header) []string {
	for _, prefix := range []string{"Resent-", ""} {
		var all []string
		for _, f := range h {
			if f.Is(prefix+"To") || f.Is(prefix+"Cc") || f.Is(prefix+"Bcc") {
				all = append(all, addresses(f.Value())...)
			}
		}
		if len(all) > 0 {
			return all
		}
	}
	return nil
}

// once are the addresses without those that come again.
func once(all []string) []string {
	seen := map[string]bool{}
	var list []string
	for _, s := range all {
		key := s
		if a, err := mail.ParseAddress(s); err == nil {
			key = a.String()
		}
		if !seen[key] {
			seen[key] = true
			list = append(list, s)
		}
	}
	return list
}

// inMemory is how much of a message is kept there; the rest goes into a file that has no name.
const inMemory = 4 << 20

// store keeps what is written to it.
type store struct {
	memory bytes.Buffer
	file   *os.File
	size   int64
	kept   bool
}

// Write implements io.Writer.
func (s *store) Write(p []byte) (int, error) {
	if s.file == nil && s.memory.Len()+len(p) <= inMemory {
		return s.memory.Write(p)
	}
	if s.file == nil {
		f, err := os.CreateTemp("", "sendmail-")
		if err != nil {
			return 0, err
		}
		s.file = f
		if err := os.Remove(f.Name()); err != nil {
			return 0, err
		}
		n, err := f.Write(s.memory.Bytes())
		s.size = int64(n)
		if err != nil {
			return 0, err
		}
	}
	n, err := s.file.Write(p)
	s.size += int64(n)
	return n, err
}

// content is all that was written. It can be read until the process ends.
func (s *store) content() *io.SectionReader {
	if s.kept = true; s.file != nil {
		return io.NewSectionReader(s.file, 0, s.size)
	}
	return io.NewSectionReader(bytes.NewReader(s.memory.Bytes()), 0, int64(s.memory.Len()))
}

// discard closes the file of a message that comes to nothing.
func (s *store) discard() {
	if s.file != nil && !s.kept {
		_ = s.file.Close()
	}
}
