// Package clamd asks ClamAV's daemon for viruses.
package clamd

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"strings"

	"quorumta/internal/policy/filter"
	"quorumta/mail"
)

// mostAnswer is the longest answer that is read, in octets.
const mostAnswer = 4 << 10

// Filter has clamd look at messages. What it finds is the name of a virus.
type Filter struct{ servers *filter.Servers }

// New makes one. It pings the servers itself.
func New(o filter.ServersOptions) *Filter {
	o.Ping = ping
	return &Filter{filter.NewServers(o)}
}

func ping(c *filter.Conn) error {
	if _, err := io.WriteString(c, "zPING\x00"); err != nil {
		return err
	}
	answer, err := read(c)
	if err == nil && answer != "PONG" {
		err = c.Nonsense(answer)
	}
	return err
}

// read reads an answer, which ends with a zero octet (clamd(8), "zCOMMAND").
func read(c *filter.Conn) (string, error) {
	answer, err := bufio.NewReader(io.LimitReader(c, mostAnswer)).ReadString(0)
	if err == io.EOF {
		return "", c.Nonsense(answer)
	}
	return strings.TrimSpace(strings.TrimSuffix(answer, "\x00")), err
}

// look is a stream to clamd: pieces, each behind its length in four octets, and one of
// length 0 at the end (clamd(8), INSTREAM).
type look struct {
	conn *filter.Conn
	out  *bufio.Writer
}

// Servers are those that are asked.
func (f *Filter) Servers() *filter.Servers { return f.servers }

// Begin implements filter.Filter.
func (f *Filter) Begin(ctx context.Context, _ *filter.Mail) (filter.Look, error) {
	c, err := f.servers.Dial(ctx)
	if err != nil {
		return nil, err
	}
	l := &look{c, bufio.NewWriter(c)}
	_, _ = l.out.WriteString("zINSTREAM\x00") // Write and Finish tell of its error
	return l, nil
}

// Write implements filter.Look.
func (l *look) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil // that would be the end
	}
	_, err := l.out.Write(binary.BigEndian.AppendUint32(nil, uint32(len(p))))
	if err == nil {
		_, err = l.out.Write(p)
	}
	if err != nil {
		return 0, l.cut(err)
	}
	return len(p), nil
}

// Finish implements filter.Look.
func (l *look) Finish(ctx context.Context) (filter.Finding, error) {
	l.conn.Until(ctx)
	_, err := l.out.Write(make([]byte, 4))
	if err == nil {
		err = l.out.Flush()
	}
	if err != nil {
		return filter.Finding{}, l.cut(err)
	}
	answer, err := read(l.conn)
	if err != nil {
		return filter.Finding{}, l.conn.Bad(err)
	}
	return l.found(answer)
}

// found reads "stream: OK", "stream: NAME FOUND" or "… ERROR".
func (l *look) found(answer string) (f filter.Finding, err error) {
	_, what, _ := strings.Cut(answer, ": ")
	name, virus := strings.CutSuffix(what, " FOUND")
	switch {
	case strings.Contains(answer, "size limit exceeded"), virus && strings.HasPrefix(name, "Heuristics.Limits.Exceeded"):
		l.conn.Good()
		return f, fmt.Errorf("%w: it exceeds a limit in clamd.conf, such as StreamMaxLength or MaxScanSize; raise the limit, or set size or on_error: skip on the filter", filter.ErrRefused)
	case virus:
		f.Found = mail.Printable(name)
	case what != "OK":
		return f, l.conn.Bad(l.conn.Nonsense(answer))
	}
	l.conn.Good()
	return f, nil
}

// cut is what a failed write comes to: clamd may have said why it has closed.
func (l *look) cut(err error) error {
	if answer, _ := read(l.conn); answer != "" {
		if _, why := l.found(answer); why != nil {
			return why
		}
	}
	return l.conn.Bad(err)
}

// Close implements filter.Look.
func (l *look) Close() error { return l.conn.Close() }
