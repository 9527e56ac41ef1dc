package scanner

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"strings"

	"quorumta/mail"
	"quorumta/policy/filter"
)

// maxClamdResponseBytes limits the size of a response.
const maxClamdResponseBytes = 4 << 10

// Clamd scans messages with clamd. Its finding is the name of a virus.
type Clamd struct{ servers *filter.Servers }

// NewClamd returns a clamd filter. It overrides o.Ping.
func NewClamd(o filter.ServersOptions) *Clamd {
	o.Ping = pingClamd
	return &Clamd{filter.NewServers(o)}
}

// pingClamd checks that the server answers PING with PONG.
func pingClamd(c *filter.Conn) error {
	if _, err := io.WriteString(c, "zPING\x00"); err != nil {
		return err
	}
	response, err := readClamdResponse(c)
	if err == nil && response != "PONG" {
		err = c.ProtocolError(response)
	}
	return err
}

// readClamdResponse reads a NUL-terminated response (clamd(8), "zCOMMAND").
func readClamdResponse(c *filter.Conn) (string, error) {
	response, err := bufio.NewReader(io.LimitReader(c, maxClamdResponseBytes)).ReadString(0)
	if err == io.EOF {
		return "", c.ProtocolError(response)
	}
	return strings.TrimSpace(strings.TrimSuffix(response, "\x00")), err
}

// clamdScan streams a message to clamd as chunks, each preceded by a four-byte length. A length of 0 ends the
// stream (clamd(8), INSTREAM).
type clamdScan struct {
	conn *filter.Conn
	out  *bufio.Writer
}

// Servers returns the filter's servers.
func (f *Clamd) Servers() *filter.Servers { return f.servers }

// Begin implements filter.Filter.
func (f *Clamd) Begin(ctx context.Context, _ *filter.Mail) (filter.Scan, error) {
	c, err := f.servers.Dial(ctx)
	if err != nil {
		return nil, err
	}
	l := &clamdScan{c, bufio.NewWriter(c)}
	_, _ = l.out.WriteString("zINSTREAM\x00") // Write or Finish reports any error
	return l, nil
}

// Write implements filter.Scan.
func (s *clamdScan) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil // an empty chunk would end the stream
	}
	_, err := s.out.Write(binary.BigEndian.AppendUint32(nil, uint32(len(p))))
	if err == nil {
		_, err = s.out.Write(p)
	}
	if err != nil {
		return 0, s.explainWriteError(err)
	}
	return len(p), nil
}

// Finish implements filter.Scan.
func (s *clamdScan) Finish(ctx context.Context) (filter.Finding, error) {
	s.conn.BindContext(ctx)
	_, err := s.out.Write(make([]byte, 4))
	if err == nil {
		err = s.out.Flush()
	}
	if err != nil {
		return filter.Finding{}, s.explainWriteError(err)
	}
	response, err := readClamdResponse(s.conn)
	if err != nil {
		return filter.Finding{}, s.conn.Fail(err)
	}
	return s.parseResult(response)
}

// parseResult parses "stream: OK", "stream: NAME FOUND" or "… ERROR", and records the outcome on the
// connection.
func (s *clamdScan) parseResult(response string) (f filter.Finding, err error) {
	_, result, _ := strings.Cut(response, ": ")
	name, virus := strings.CutSuffix(result, " FOUND")
	switch {
	case strings.Contains(response, "size limit exceeded"), virus && strings.HasPrefix(name, "Heuristics.Limits.Exceeded"):
		s.conn.RecordSuccess()
		return f, fmt.Errorf("%w: it exceeds a limit in clamd.conf, such as StreamMaxLength or MaxScanSize; raise the limit, or set \"size\" or \"on_error: skip\" on the filter", filter.ErrCannotScan)
	case virus:
		f.Found = mail.Printable(name)
	case result != "OK":
		return f, s.conn.Fail(s.conn.ProtocolError(response))
	}
	s.conn.RecordSuccess()
	return f, nil
}

// explainWriteError returns clamd's reason for closing the connection if it sent one, and otherwise fails with
// err.
func (s *clamdScan) explainWriteError(err error) error {
	if response, _ := readClamdResponse(s.conn); response != "" {
		if _, reason := s.parseResult(response); reason != nil {
			return reason
		}
	}
	return s.conn.Fail(err)
}

// Close implements filter.Scan.
func (s *clamdScan) Close() error { return s.conn.Close() }
