package scanner

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/policy/filter"
)

// maxSpamdResponseBytes limits the size of a response.
const maxSpamdResponseBytes = 64 << 10

// Spamd scans messages with spamd. Its finding is a score and the names of the matching tests.
type Spamd struct {
	servers *filter.Servers
	now     func() time.Time
}

// NewSpamd returns a spamd filter. It overrides o.Ping.
func NewSpamd(o filter.ServersOptions) *Spamd {
	o.Ping = pingSpamd
	return &Spamd{filter.NewServers(o), time.Now}
}

// pingSpamd checks that the server answers PING in the spamd protocol.
func pingSpamd(c *filter.Conn) error {
	_, err := io.WriteString(c, "PING SPAMC/1.2\r\n\r\n")
	if err == nil {
		err = c.CloseWrite()
	}
	if err != nil {
		return err
	}
	line, err := bufio.NewReader(io.LimitReader(c, maxSpamdResponseBytes)).ReadString('\n')
	if err != nil || !strings.HasPrefix(line, "SPAMD/") {
		return errors.Join(err, c.ProtocolError(line))
	}
	return nil
}

// spamdScan is a request in progress. If the message size is not known yet, closing the sending side marks its end.
type spamdScan struct {
	conn *filter.Conn
	out  *bufio.Writer
}

// Servers returns the filter's servers.
func (f *Spamd) Servers() *filter.Servers { return f.servers }

// Begin implements filter.Filter.
func (f *Spamd) Begin(ctx context.Context, m *filter.Mail) (filter.Scan, error) {
	c, err := f.servers.Dial(ctx)
	if err != nil {
		return nil, err
	}
	l := &spamdScan{c, bufio.NewWriter(c)}
	before := traceFields(m, f.now())
	length := ""
	if m.Size > 0 {
		length = fmt.Sprintf("Content-length: %d\r\n", int64(len(before))+m.Size)
	}
	_, _ = l.out.WriteString("SYMBOLS SPAMC/1.5\r\n" + length + "\r\n" + before) // Write or Finish reports any error
	return l, nil
}

// traceFields returns the Return-Path and Received fields from which SpamAssassin learns the message's origin.
// The client's content does not include them.
func traceFields(m *filter.Mail, now time.Time) string {
	c := &m.Client
	protocol := "ESMTP"
	if c.TLS != "" {
		protocol += "S"
	}
	if c.Login != "" {
		protocol += "A"
	}
	from := ""
	if c.IP.IsValid() {
		address := c.IP.Unmap().String()
		if c.IP.Unmap().Is6() {
			address = "IPv6:" + address
		}
		from = "from " + sanitizeName(c.Helo) + " (" + sanitizeName(c.Name) + " [" + address + "])\r\n\t"
	}
	return "Return-Path: <" + mail.Printable(m.Envelope.From.String()) + ">\r\n" +
		"Received: " + from + "by " + sanitizeName(c.Hostname) + " with " + protocol +
		" id " + sanitizeName(m.ID) + ";\r\n\t" + now.Format(time.RFC1123Z) + "\r\n"
}

// sanitizeName replaces characters that could break the syntax of a trace field with "?". An empty name
// becomes "unknown".
func sanitizeName(s string) string {
	if s == "" {
		return "unknown"
	}
	return strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9', strings.ContainsRune(".-_:[]", r):
			return r
		}
		return '?'
	}, s)
}

// Write implements filter.Scan.
func (s *spamdScan) Write(p []byte) (int, error) {
	n, err := s.out.Write(p)
	if err != nil {
		return n, s.conn.Fail(err)
	}
	return n, nil
}

// Finish implements filter.Scan.
func (s *spamdScan) Finish(ctx context.Context) (f filter.Finding, err error) {
	s.conn.BindContext(ctx)
	err = s.out.Flush()
	if err == nil {
		err = s.conn.CloseWrite()
	}
	if err == nil {
		f, err = s.readReply()
	}
	if err != nil {
		return filter.Finding{}, s.conn.Fail(err)
	}
	s.conn.RecordSuccess()
	return f, nil
}

// readReply reads and parses spamd's response:
//
//	SPAMD/1.1 0 EX_OK
//	Spam: True ; 1000.0 / 5.0
//
//	GTUBE,NO_RECEIVED
func (s *spamdScan) readReply() (f filter.Finding, err error) {
	all, err := io.ReadAll(io.LimitReader(s.conn, maxSpamdResponseBytes))
	if err != nil {
		return f, err
	}
	head, names, _ := strings.Cut(string(all), "\r\n\r\n")
	lines := strings.Split(head, "\r\n")
	status := strings.Fields(lines[0])
	if len(status) < 3 || !strings.HasPrefix(status[0], "SPAMD/") || len(all) == maxSpamdResponseBytes {
		return f, s.conn.ProtocolError(lines[0])
	}
	if strings.Contains(status[2], "TOOBIG") {
		return f, fmt.Errorf("%w: it exceeds spamd's size limit; set \"size\" or \"on_error: skip\" on the filter", filter.ErrCannotScan)
	}
	if status[1] != "0" {
		return f, fmt.Errorf("spamd returned %s", mail.Printable(strings.Join(status[1:], " ")))
	}
	for _, line := range lines[1:] {
		name, value, _ := strings.Cut(line, ":")
		if !strings.EqualFold(name, "Spam") {
			continue
		}
		_, numbers, _ := strings.Cut(value, ";")
		score, _, _ := strings.Cut(numbers, "/")
		f.Score, err = strconv.ParseFloat(strings.TrimSpace(score), 64)
		if err != nil || math.IsNaN(f.Score) || math.IsInf(f.Score, 0) {
			break
		}
		f.Found = mail.Printable(strings.ReplaceAll(strings.TrimSpace(names), ",", " "))
		return f, nil
	}
	return f, s.conn.ProtocolError(head)
}

// Close implements filter.Scan.
func (s *spamdScan) Close() error { return s.conn.Close() }
