package sendmail

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"quorumta/internal/tempfile"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/mail/submission"
	"quorumta/sendmail/submit"
)

// Account is the system account that invoked the command.
type Account struct {
	// Name is the login name, and FullName the user's real name.
	Name, FullName string
}

// ReadMessage reads a message from r and builds its envelope from the command line and, with -t, the header.
func (c *CommandLine) ReadMessage(r io.Reader, caller Account, now time.Time) (*submit.Message, error) {
	if len(c.Arguments) == 0 && !c.RecipientsFromHeader {
		return nil, exitErrorf(exitUsage, "no recipients: list them after the options, or use -t to read them from the header")
	}
	m := &submit.Message{
		ID: strings.ToLower(rand.Text()), At: now, Name: c.FullName,
		Notify: c.Notify, Return: c.Return, EnvelopeID: c.EnvelopeID, QueueOnly: c.QueueOnly,
	}
	in := &messageReader{r: bufio.NewReaderSize(r, maxHeaderLine), ignoreDots: c.IgnoreDots}
	h, err := in.readHeader()
	if err != nil {
		return nil, wrapReadError(err)
	}
	if err := c.setSender(m, in.from, caller); err != nil {
		return nil, err
	}
	m.To = c.Recipients()
	m.Invocation = &submit.Invocation{Login: caller.Name, FullName: caller.FullName}
	switch {
	case c.RecipientsFromHeader && c.exim: // Exim removes the arguments from the header's recipients
		m.To = removeAddresses(headerRecipients(h), m.To)
	case c.RecipientsFromHeader:
		m.Invocation.Arguments = c.Recipients()
		m.To = append(m.To, headerRecipients(h)...)
	}
	m.To = uniqueAddresses(m.To)
	if len(m.To) == 0 {
		return nil, exitErrorf(exitDataErr, "no recipients found in the message header")
	}
	s := spillBuffer{dir: c.tempDir}
	defer s.discard()
	if err := in.copyMessage(&s, h); err != nil {
		return nil, wrapReadError(err)
	}
	m.Content = s.content()
	return m, nil
}

// removeAddresses returns all without the addresses in others, comparing them in folded form.
func removeAddresses(all, others []string) []string {
	removed := map[string]bool{}
	for _, a := range others {
		removed[mail.Fold(a)] = true
	}
	return slices.DeleteFunc(all, func(a string) bool { return removed[mail.Fold(a)] })
}

// Recipients returns the addresses in the command's arguments.
func (c *CommandLine) Recipients() []string {
	var all []string
	for _, text := range c.Arguments {
		all = append(all, parseAddressList(text)...)
	}
	return all
}

// wrapReadError converts err to an exitError with the I/O error status, unless it already is an exitError.
func wrapReadError(err error) error {
	if _, ok := errors.AsType[*exitError](err); ok {
		return err
	}
	return &exitError{exitIOErr, fmt.Errorf("cannot read the message: %w", err)}
}

// setSender sets the envelope sender from -f, from the UUCP "From " line, or from the calling account, in that
// order.
func (c *CommandLine) setSender(m *submit.Message, fromLine string, caller Account) error {
	switch {
	case c.Sender != nil:
		sender := strings.TrimSpace(*c.Sender)
		if sender == "" || sender == "<>" {
			return nil
		}
		list := parseAddressList(sender)
		if len(list) != 1 {
			return exitErrorf(exitDataErr, "the sender %q given with -f is not a valid address", sender)
		}
		m.From = list[0]
	case c.uucp && fromLine != "":
		m.From = fromLine
	default:
		m.From = caller.Name
	}
	if m.From == caller.Name {
		m.Name = cmp.Or(m.Name, caller.FullName)
	}
	return nil
}

// parseAddressList returns the addresses in a list, without angle brackets. Entries without a domain are
// returned as written, so that no recipient is dropped silently.
func parseAddressList(list string) []string {
	var all []string
	for _, m := range header.Mailboxes(list) {
		all = append(all, m.Address(list))
	}
	for _, m := range header.UnqualifiedMailboxes(list) {
		all = append(all, strings.ReplaceAll(list[m.AddrStart:m.AddrEnd], "\r\n", ""))
	}
	return all
}

// headerRecipients returns the addresses in the Resent-To, Resent-Cc and Resent-Bcc headers or, if there are
// none, in To, Cc and Bcc.
func headerRecipients(h header.Header) []string {
	for _, prefix := range []string{"Resent-", ""} {
		var all []string
		for _, f := range h {
			if f.Is(prefix+"To") || f.Is(prefix+"Cc") || f.Is(prefix+"Bcc") {
				all = append(all, submission.HeaderRecipients(f.Value())...)
			}
		}
		if len(all) > 0 {
			return all
		}
	}
	return nil
}

// uniqueAddresses returns the addresses in order, without duplicates.
func uniqueAddresses(all []string) []string {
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

// maxInMemory is the size above which a message is moved to an unlinked temporary file.
const maxInMemory = 4 << 20

// spillBuffer buffers a message in memory, or in a temporary file if it is large.
type spillBuffer struct {
	dir    string
	memory bytes.Buffer
	file   *tempfile.File
	kept   bool
}

// Write implements io.Writer.
func (s *spillBuffer) Write(p []byte) (int, error) {
	if s.file == nil && s.memory.Len()+len(p) <= maxInMemory {
		return s.memory.Write(p)
	}
	if s.file == nil {
		f, err := tempfile.Create(s.dir, "sendmail-")
		if err != nil {
			return 0, err
		}
		s.file = f
		if _, err := f.Write(s.memory.Bytes()); err != nil {
			return 0, err
		}
	}
	return s.file.Write(p)
}

// content returns a reader for everything written. It remains valid until Message.CloseContent.
func (s *spillBuffer) content() *io.SectionReader {
	s.kept = true
	if s.file != nil {
		return s.file.Reader()
	}
	return io.NewSectionReader(bytes.NewReader(s.memory.Bytes()), 0, int64(s.memory.Len()))
}

// discard closes the temporary file unless content has been called.
func (s *spillBuffer) discard() {
	if s.file != nil && !s.kept {
		_ = s.file.Close()
	}
}
