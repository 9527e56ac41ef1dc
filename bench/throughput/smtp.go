package throughput

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"time"
)

// baselineServer is a minimal SMTP server for well-behaved clients.
type baselineServer struct {
	log   *appendLog
	links []*replicationLink
	out   chan *baselineMessage
}

const (
	// maxPending is the number of messages that may wait for the next hop before clients block.
	maxPending = 1000
	// deliverers is the number of connections to the next hop.
	deliverers = 20
	// idleTimeout is the I/O timeout of SMTP connections.
	idleTimeout = 5 * time.Minute
)

// serve runs one SMTP session.
func (s *baselineServer) serve(ctx context.Context, nc net.Conn) {
	defer nc.Close()
	defer context.AfterFunc(ctx, func() { nc.Close() })()
	r := bufio.NewReaderSize(nc, 32<<10)
	w := bufio.NewWriterSize(nc, 512)
	w.WriteString("220 floor ESMTP\r\n")
	var envelope []byte
	for {
		if r.Buffered() == 0 { // RFC 2920, section 3.2
			if w.Flush() != nil || nc.SetDeadline(time.Now().Add(idleTimeout)) != nil {
				return
			}
		}
		line, err := r.ReadSlice('\n')
		if err != nil {
			return
		}
		switch verb, _, _ := bytes.Cut(bytes.TrimRight(line, "\r\n"), []byte(" ")); string(bytes.ToUpper(verb)) {
		case "EHLO":
			w.WriteString("250-floor\r\n250 PIPELINING\r\n")
		case "MAIL", "RCPT":
			envelope = append(envelope, line...)
			w.WriteString("250 2.1.0 Ok\r\n")
		case "DATA":
			w.WriteString("354 Go on\r\n")
			if w.Flush() != nil || s.acceptMessage(ctx, r, envelope) != nil {
				return
			}
			envelope = nil
			w.WriteString("250 2.0.0 Ok\r\n")
		case "RSET":
			envelope = nil
			w.WriteString("250 2.0.0 Ok\r\n")
		case "QUIT":
			w.WriteString("221 2.0.0 Bye\r\n")
			w.Flush()
			return
		default:
			w.WriteString("502 5.5.1 Not known here\r\n")
		}
	}
}

// acceptMessage reads a message, waits until two journals have synced it, and queues it for delivery.
func (s *baselineServer) acceptMessage(ctx context.Context, r *bufio.Reader, envelope []byte) error {
	content, err := readContent(r)
	if err != nil {
		return err
	}
	m := &baselineMessage{envelope: append(envelope, "DATA\r\n"...), content: content, quorum: make(chan struct{})}
	for _, l := range s.links {
		l.send(m)
	}
	s.log.append(logEntry{pieces: [2][]byte{m.envelope, content}, synced: m.markSynced})
	select {
	case <-m.quorum:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case s.out <- m:
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

// readContent reads through the final dot. It keeps that dot and all dot-stuffing, so that the content can be
// forwarded unchanged.
func readContent(r *bufio.Reader) ([]byte, error) {
	terminator := []byte("\r\n.\r\n")
	content := make([]byte, 0, 12<<10)
	for {
		if _, err := r.Peek(1); err != nil {
			return nil, err
		}
		chunk, _ := r.Peek(r.Buffered())
		before := len(content)
		content = append(content, chunk...)
		// The terminator may start in the previous chunk.
		from := max(0, before-len(terminator)+1)
		i := bytes.Index(content[from:], terminator)
		if before == 0 && bytes.HasPrefix(content, terminator[2:]) { // no content at all
			_, err := r.Discard(3)
			return content[:3], err
		}
		if i < 0 {
			_, _ = r.Discard(len(chunk)) // already buffered
			continue
		}
		totalLength := from + i + len(terminator)
		_, err := r.Discard(totalLength - before)
		return content[:totalLength], err
	}
}

// forwardMessages forwards messages to the next hop in sequence over one connection.
func forwardMessages(ctx context.Context, hop string, in <-chan *baselineMessage) error {
	var nc net.Conn
	var r *bufio.Reader
	for {
		var m *baselineMessage
		select {
		case m = <-in:
		case <-ctx.Done():
			return nil
		}
		if hop == "" {
			continue
		}
		if nc == nil {
			var err error
			nc, err = dialWithRetry(ctx, hop)
			if err != nil {
				return err
			}
			defer nc.Close()
			defer context.AfterFunc(ctx, func() { nc.Close() })()
			r = bufio.NewReaderSize(nc, 4<<10)
			if err := smtpExchange(nc, r, []byte("EHLO floor\r\n"), "220", "250"); err != nil {
				return preferContextError(ctx, err)
			}
		}
		codes := make([]string, bytes.Count(m.envelope, []byte("\n")))
		for i := range codes {
			codes[i] = "250"
		}
		codes[len(codes)-1] = "354"
		err := smtpExchange(nc, r, m.envelope, codes...)
		if err == nil {
			err = smtpExchange(nc, r, m.content, "250")
		}
		if err != nil {
			return preferContextError(ctx, err)
		}
	}
}

// smtpExchange sends text and checks that the replies have the given codes.
func smtpExchange(nc net.Conn, r *bufio.Reader, text []byte, codes ...string) error {
	if err := nc.SetDeadline(time.Now().Add(idleTimeout)); err != nil {
		return err
	}
	if _, err := nc.Write(text); err != nil {
		return err
	}
	for _, code := range codes {
		for {
			line, err := r.ReadSlice('\n')
			if err != nil {
				return err
			}
			if len(line) < 4 || string(line[:3]) != code {
				return fmt.Errorf("the next hop replied %q, expected %s", line, code)
			}
			if line[3] != '-' {
				break
			}
		}
	}
	return nil
}
