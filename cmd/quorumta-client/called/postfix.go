package called

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"quorumta/internal/sendmail"
)

// postfixQueue is where Postfix keeps mail.
const postfixQueue = "/var/spool/postfix"

// postfix sends what a Postfix that is gone has left in its queue, and removes what a node has taken.
// What was on hold stays, unless its folder is named.
func (p *program) postfix(ctx context.Context, folder string) error {
	if text, err := os.ReadFile(filepath.Join(folder, "pid/master.pid")); err == nil {
		pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
		if strings.TrimSpace(string(name)) == "master" && syscall.Kill(pid, 0) == nil {
			return sendmail.Fail(sendmail.Unavailable, "Postfix is still running and may deliver these messages itself; run postfix stop first")
		}
	}
	folders := []string{folder}
	if _, err := os.Stat(filepath.Join(folder, "deferred")); err == nil {
		folders = nil
		for _, name := range []string{"maildrop", "incoming", "active", "deferred"} {
			folders = append(folders, filepath.Join(folder, name))
		}
	}
	sent, left := 0, 0
	for _, folder := range folders {
		err := filepath.WalkDir(folder, func(path string, e fs.DirEntry, err error) error {
			if err != nil || ctx.Err() != nil || !e.Type().IsRegular() {
				return errors.Join(err, ctx.Err())
			}
			if info, err := e.Info(); err != nil || info.Mode()&0o100 == 0 { // half written: its client has no reply
				return err
			}
			if err := p.letter(ctx, path); err != nil {
				left++
				fmt.Fprintf(p.err, "%s was not sent: %v\n", path, err)
				return nil
			}
			sent++
			return os.Remove(path)
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	fmt.Fprintf(p.out, "%d messages sent, %d remain in %s\n", sent, left, folder)
	if left > 0 {
		return sendmail.Fail(sendmail.Later, "some messages were not sent; fix the errors above and run the command again")
	}
	return nil
}

// letter sends a message to those who have not got it yet.
func (p *program) letter(ctx context.Context, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	l := &letter{file: f}
	from, to, err := l.envelope()
	if err != nil || len(to) == 0 { // all have it
		return err
	}
	c, err := sendmail.Parse("sendmail", append([]string{"-i", "-G", "-f", from, "--"}, to...))
	if err != nil {
		return err
	}
	one := *p
	one.in = l
	return one.deliver(ctx, c)
}

// letter reads a file of Postfix's queue: records of a type, a length in groups of 7 bits, the lowest
// first, and that many octets (rec_type.h of Postfix has the types).
type letter struct {
	file  *os.File
	in    *bufio.Reader
	jumps int
	left  []byte // of a line that is being read
	begun bool
	ended bool
}

const (
	recordFrom      = 'S'
	recordRecipient = 'R'
	recordContent   = 'M'
	recordLine      = 'N'
	recordPart      = 'L' // of a line
	recordAfter     = 'X'
	recordPointer   = 'p'
	recordEnd       = 'E'
	// longestRecord and mostJumps bound what a damaged file may ask for.
	longestRecord = 1 << 20
	mostJumps     = 100_000
)

var errLetter = errors.New("incomplete or invalid Postfix queue file")

// next is the next record, wherever a change by a milter has put it.
func (l *letter) next() (kind byte, text []byte, err error) {
	for {
		if kind, err = l.in.ReadByte(); err != nil {
			return 0, nil, errLetter
		}
		length := 0
		for shift := 0; ; shift += 7 {
			b, err := l.in.ReadByte()
			if err != nil || shift > 28 {
				return 0, nil, errLetter
			}
			if length |= int(b&0x7f) << shift; b < 0x80 {
				break
			}
		}
		if length > longestRecord {
			return 0, nil, errLetter
		}
		text = make([]byte, length)
		if _, err := io.ReadFull(l.in, text); err != nil {
			return 0, nil, errLetter
		}
		if kind != recordPointer {
			return kind, text, nil
		}
		at, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
		if l.jumps++; err != nil || l.jumps > mostJumps {
			return 0, nil, errLetter
		}
		if at > 0 {
			if err := l.seek(at); err != nil {
				return 0, nil, err
			}
		}
	}
}

func (l *letter) seek(at int64) error {
	if _, err := l.file.Seek(at, io.SeekStart); err != nil {
		return err
	}
	l.in = bufio.NewReader(l.file)
	return nil
}

// envelope is who sends, and who has not got the message yet. It reads to the end, and begins anew.
func (l *letter) envelope() (from string, to []string, err error) {
	if err := l.seek(0); err != nil {
		return "", nil, err
	}
	for {
		switch kind, text, err := l.next(); {
		case err != nil:
			return "", nil, err
		case kind == recordFrom:
			if from = string(text); from == "" {
				from = "<>"
			}
		case kind == recordRecipient:
			to = append(to, string(text))
		case kind == recordEnd:
			l.jumps = 0
			return from, to, l.seek(0)
		}
	}
}

// Read reads the content.
func (l *letter) Read(b []byte) (int, error) {
	for len(l.left) == 0 {
		if l.ended {
			return 0, io.EOF
		}
		kind, text, err := l.next()
		switch {
		case err != nil:
			return 0, err
		case kind == recordContent:
			l.begun = true
		case kind == recordAfter || kind == recordEnd:
			l.ended = true
		case l.begun && kind == recordLine:
			l.left = append(text, '\n')
		case l.begun && kind == recordPart:
			l.left = text
		}
	}
	n := copy(b, l.left)
	l.left = l.left[n:]
	return n, nil
}
