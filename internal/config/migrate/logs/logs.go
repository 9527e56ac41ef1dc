package logs

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
)

// Recipient is what a log says of one.
type Recipient struct {
	// Line is the one that says what became of the mail, and File where it stands.
	File, Line string
	// Program has written it: Postfix, Exim or Sendmail.
	Program string
	Envelope
	// To is the recipient as the mail went out, Original as it came in. To is the local-part alone, or
	// "/file" or "|command", where Exim has delivered on the machine itself. Both are "" where a client
	// was refused before it named a recipient.
	To, Original string
	// Refused is the reply with which the client was refused; "" where the mail was taken.
	Refused string
	// Failed: the mail was taken, and no host took it for good. Waits: it was put off.
	Failed, Waits bool
	// Unknown: it failed because the relay itself knew no way to the address. Discarded: it was thrown
	// away.
	Unknown, Discarded bool
	// Host is who got the mail: a name or an address; "" for a delivery on the machine itself. Port is
	// "" where the log does not tell it.
	Host, Port string
}

// Envelope is what a log says of a message. Its Size is 0 where nothing is said of that.
type Envelope struct {
	From
	Sender string
	Size   int64
}

// From is the client that a message came from. The zero From is a program of the machine.
type From struct {
	IP, Name, Helo, Login string
	// Service is the one that took it, as "submission"; "" for the usual one.
	Service string
	TLS     bool
}

// Visitor is told what logs say. An error ends the reading.
type Visitor struct {
	// Recipient is called for each recipient.
	Recipient func(Recipient) error
	// Message is called with all recipients of a message whose beginning and end the logs tell of.
	Message func([]Recipient) error
	// Headless counts recipients whose message began before the logs did: nobody knows whom it was from.
	Headless int
}

// Asked is the name under which Postfix logs questions that no client has put. Such lines are not read.
const Asked = "postfix-asked"

// mostOpen is how many recipients and messages are remembered at once.
const mostOpen = 200_000

// reader goes through the lines of files.
type reader struct {
	visitor *Visitor
	file    string
	// writer is the relay whose line is read.
	writer string
	open   map[string]*message
	// kept counts what is in open.
	kept int
	// entry is one of journald's, of which more lines are to come.
	entry entry
}

// message is one of which more lines are to come.
type message struct {
	Envelope
	// known: the sender is; whole: so is the client, and all recipients are in to.
	known, whole bool
	to           []Recipient
}

// Read tells v what files say.
func Read(paths []string, v *Visitor) error {
	r := &reader{visitor: v, open: map[string]*message{}}
	for _, path := range paths {
		if err := r.read(path); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return nil
}

func (r *reader) read(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	text, end, err := unpacked(bufio.NewReaderSize(f, 1<<16))
	if err != nil {
		return err
	}
	defer end()
	r.file = path
	lines := bufio.NewReaderSize(text, 1<<20)
	for long := false; ; {
		line, more, err := lines.ReadLine()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if !long && !more { // nothing that is asked for is so long
			if err := r.line(string(bytes.TrimPrefix(line, []byte("\ufeff")))); err != nil {
				return err
			}
		}
		long = more
	}
}

var (
	// tagged is a line of syslog: a date in some form, the machine, the program, and what that says.
	tagged = regexp.MustCompile(`^(?:\S+ +){1,6}?([\w.@-]+(?:/[\w.-]+)*)\[\d+\]: (.*)$`)
	// numbered is one in the form of RFC 5424.
	numbered = regexp.MustCompile(`^<\d+>1 \S+ \S+ (\S+) \S+ \S+ (?:-|\[.*?\]) (.*)$`)
)

// line reads one of any relay's.
func (r *reader) line(line string) error {
	if done, err := r.journal(line); done {
		return err
	}
	form := tagged
	if strings.HasPrefix(line, "<") {
		form = numbered
	}
	if m := form.FindStringSubmatch(line); m != nil {
		return r.program(m[1], m[2], line)
	}
	if eximTime.MatchString(line) {
		return r.exim(line, line)
	}
	return nil
}

// program reads what a program has said.
func (r *reader) program(name, text, line string) error {
	switch folder, last := cut(name); {
	case folder == Asked:
	case folder != "":
		return r.postfix(folder, last, text, line)
	case strings.HasPrefix(name, "exim"):
		return r.exim(text, line)
	case strings.Contains(name, "sendmail") || strings.HasPrefix(name, "sm-"):
		r.writer = "Sendmail"
		return r.sendmail(text, line)
	}
	return nil
}

// cut divides the name of a program at its last slash.
func cut(name string) (folder, last string) {
	i := strings.LastIndexByte(name, '/')
	return name[:max(i, 0)], name[i+1:]
}

// message is one by its id, a new one if nothing was said of it.
func (r *reader) message(id string) *message {
	m := r.open[id]
	if m == nil {
		if r.kept >= mostOpen { // whose end is in no file
			clear(r.open)
			r.kept = 0
		}
		m = &message{}
		r.open[id] = m
		r.kept++
	}
	return m
}

// end is the last that is said of a message.
func (r *reader) end(id string) error {
	m := r.open[id]
	if m == nil {
		return nil
	}
	delete(r.open, id)
	r.kept -= 1 + len(m.to)
	if !m.whole || !m.known || len(m.to) == 0 {
		return nil
	}
	return r.visitor.Message(m.to)
}

// delivered hands on what became of a recipient.
func (r *reader) delivered(line string, m *message, x Recipient) error {
	if !m.known {
		r.visitor.Headless++
		return nil
	}
	x.File, x.Line, x.Program, x.Envelope = r.file, line, r.writer, m.Envelope
	if x.Original == "" {
		x.Original = x.To
	}
	if !x.Waits && m.whole {
		m.to = append(m.to, x)
		r.kept++
	}
	return r.visitor.Recipient(x)
}

// refused hands on that a client was.
func (r *reader) refused(line string, e Envelope, to, reply string) error {
	return r.visitor.Recipient(Recipient{File: r.file, Line: line, Program: r.writer, Envelope: e, To: to, Original: to, Refused: reply})
}
