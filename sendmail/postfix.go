package sendmail

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// postfixQueueDir is Postfix's default queue directory.
const postfixQueueDir = "/var/spool/postfix"

// importPostfixQueue submits the messages left in the queue of a stopped Postfix, and removes each file once
// it has been submitted or spooled. Held messages are skipped unless their directory is named.
func (p *program) importPostfixQueue(ctx context.Context, dir string) error {
	if text, err := os.ReadFile(filepath.Join(dir, "pid/master.pid")); err == nil {
		pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
		if strings.TrimSpace(string(name)) == "master" && syscall.Kill(pid, 0) == nil {
			return exitErrorf(exitUnavailable, "Postfix is still running and may deliver these messages itself; run postfix stop first")
		}
	}
	if _, err := os.Stat(dir); err != nil {
		return exitErrorf(exitUnavailable, "cannot read a Postfix queue: %v", err)
	}
	dirs := []string{dir + "/"} // the slash makes WalkDir follow a symbolic link
	if _, err := os.Stat(filepath.Join(dir, "deferred")); err == nil {
		dirs = nil
		for _, name := range []string{"maildrop", "incoming", "active", "deferred"} {
			dirs = append(dirs, filepath.Join(dir, name))
		}
	}
	sent := 0
	remaining := 0
	for _, dir := range dirs {
		mayBeIncomplete := slices.Contains([]string{"maildrop", "incoming"}, filepath.Base(dir))
		err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
			if err != nil || ctx.Err() != nil || !e.Type().IsRegular() {
				return errors.Join(err, ctx.Err())
			}
			switch info, submitErr := e.Info(); {
			case submitErr != nil:
				return submitErr
			// Postfix marks a complete queue file as executable by its owner.
			case info.Mode()&0o100 != 0:
				err = p.submitQueueFile(ctx, path)
			case mayBeIncomplete: // incomplete file, never acknowledged to the client
				return nil
			default:
				err = errQueueFile
			}
			if err != nil {
				remaining++
				fmt.Fprintf(p.stderr, "%s was not sent: %v\n", path, err)
				return nil
			}
			sent++
			return os.Remove(path)
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	fmt.Fprintf(p.stdout, "%d messages sent, %d remain in %s\n", sent, remaining, dir)
	if hold := filepath.Join(dir, "hold"); len(dirs) > 1 && containsFiles(hold) {
		fmt.Fprintf(p.stdout, "Held mail also remains; to send it, run: quorumta-client postfix %s\n", hold)
	}
	if remaining > 0 {
		return exitErrorf(exitTempFail, "some messages were not sent; fix the errors above and run the command again")
	}
	return nil
}

// containsFiles reports whether there is a regular file in or below dir.
func containsFiles(dir string) bool {
	entries, _ := os.ReadDir(dir) // it need not exist
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return e.Type().IsRegular() || (e.IsDir() && containsFiles(filepath.Join(dir, e.Name())))
	})
}

// submitQueueFile submits the message in a Postfix queue file to its remaining recipients.
func (p *program) submitQueueFile(ctx context.Context, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	l := &queueFile{file: f}
	envelope, err := l.readEnvelope()
	if err != nil || len(envelope.pending) == 0 {
		return err
	}
	to, routing, essential := envelope.route()
	canRoute := os.Geteuid() == 0 && slices.ContainsFunc(p.conf.Nodes, filepath.IsAbs)
	if essential != "" && !canRoute {
		return fmt.Errorf("%s, which only root can pass on, and only to a local node; run the command as root on a node's host", essential)
	}
	c := &CommandLine{IgnoreDots: true, Sender: &envelope.from, Arguments: to}
	m, err := c.ReadMessage(l, currentAccount(), time.Now())
	if err != nil {
		return err
	}
	defer m.CloseContent()
	if canRoute {
		m.QueueFile = routing
	}
	return p.send(ctx, m, false)
}

// queueFile reads a Postfix queue file. Each record consists of a type byte, a length in 7-bit groups with the
// lowest first, and that many bytes. Postfix's rec_type.h lists the types.
type queueFile struct {
	file      *os.File
	in        *bufio.Reader
	jumps     int
	remaining []byte // unread rest of the current line
	started   bool
	ended     bool
}

const (
	recordFrom      = 'S'
	recordOriginal  = 'O' // the next recipient as the client gave it
	recordRecipient = 'R'
	recordDone      = 'D' // a recipient that was delivered or bounced
	recordRedirect  = '>'
	recordFilter    = 'L' // outside the content
	recordContent   = 'M'
	recordLine      = 'N'
	recordPart      = 'L' // part of a long line
	recordExtracted = 'X'
	recordPointer   = 'p'
	recordEnd       = 'E'
	// maxRecordSize and maxJumps limit the work that a corrupt file can cause.
	maxRecordSize = 1 << 20
	maxJumps      = 100_000
)

var errQueueFile = errors.New("incomplete or invalid Postfix queue file")

// nextRecord returns the next record, following the pointer records that milter edits leave.
func (f *queueFile) nextRecord() (kind byte, text []byte, err error) {
	for {
		kind, err = f.in.ReadByte()
		if err != nil {
			return 0, nil, errQueueFile
		}
		// The length has 7 bits per byte, least significant first. The high bit is set if another byte follows.
		length := 0
		for shift := 0; ; shift += 7 {
			b, err := f.in.ReadByte()
			if err != nil || shift > 28 {
				return 0, nil, errQueueFile
			}
			length |= int(b&0x7f) << shift
			if b < 0x80 {
				break
			}
		}
		if length > maxRecordSize {
			return 0, nil, errQueueFile
		}
		text = make([]byte, length)
		if _, err := io.ReadFull(f.in, text); err != nil {
			return 0, nil, errQueueFile
		}
		if kind != recordPointer {
			return kind, text, nil
		}
		at, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
		f.jumps++
		if err != nil || f.jumps > maxJumps {
			return 0, nil, errQueueFile
		}
		if at > 0 {
			if err := f.seek(at); err != nil {
				return 0, nil, err
			}
		}
	}
}

// seek continues reading at the given file offset.
func (f *queueFile) seek(at int64) error {
	if _, err := f.file.Seek(at, io.SeekStart); err != nil {
		return err
	}
	f.in = bufio.NewReader(f.file)
	return nil
}

// readEnvelope reads the envelope records before and after the content, then rewinds the file.
func (f *queueFile) readEnvelope() (*postfixEnvelope, error) {
	if err := f.seek(0); err != nil {
		return nil, err
	}
	e := new(postfixEnvelope)
	for inContent := false; ; {
		switch kind, text, err := f.nextRecord(); {
		case err != nil:
			return nil, err
		case kind == recordEnd:
			f.jumps = 0
			return e, f.seek(0)
		case kind == recordContent || kind == recordExtracted:
			inContent = kind == recordContent
		case !inContent:
			e.add(kind, string(text))
		}
	}
}

// Read implements io.Reader for the message content, with LF line endings.
func (f *queueFile) Read(b []byte) (int, error) {
	for len(f.remaining) == 0 {
		if f.ended {
			return 0, io.EOF
		}
		kind, text, err := f.nextRecord()
		switch {
		case err != nil:
			return 0, err
		case kind == recordContent:
			f.started = true
		case kind == recordExtracted || kind == recordEnd:
			f.ended = true
		case f.started && kind == recordLine:
			f.remaining = append(text, '\n')
		case f.started && kind == recordPart:
			f.remaining = text
		}
	}
	n := copy(b, f.remaining)
	f.remaining = f.remaining[n:]
	return n, nil
}
