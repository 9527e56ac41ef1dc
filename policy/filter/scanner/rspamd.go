package scanner

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httputil"
	"slices"
	"strconv"
	"strings"

	"quorumta/mail"
	"quorumta/policy/filter"
)

const (
	// maxRspamdResponseBytes limits the size of a response.
	maxRspamdResponseBytes = 1 << 20
	// maxRecipientBytes limits the Rcpt headers of a request, because rspamd reads only 80 KiB of headers.
	maxRecipientBytes = 32 << 10
	// maxSummaryBytes limits the text with the action and the symbols.
	maxSummaryBytes = 2000
)

// Rspamd scans messages with rspamd. Its finding is a score, and a text with the proposed action and the
// symbols, highest score first.
type Rspamd struct{ servers *filter.Servers }

// NewRspamd returns an rspamd filter. It overrides o.Ping.
func NewRspamd(o filter.ServersOptions) *Rspamd {
	o.Ping = pingRspamd
	return &Rspamd{filter.NewServers(o)}
}

// pingRspamd checks that GET /ping succeeds without a server error.
func pingRspamd(c *filter.Conn) error {
	if _, err := io.WriteString(c, "GET /ping HTTP/1.1\r\nHost: rspamd\r\nConnection: close\r\n\r\n"); err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(c, maxRspamdResponseBytes)), nil)
	if err != nil {
		return err
	}
	if response.StatusCode >= http.StatusInternalServerError {
		return c.ProtocolError(response.Status)
	}
	return nil
}

// rspamdScan is a request in progress. If the message size is not known yet, the body uses chunked encoding.
type rspamdScan struct {
	conn   *filter.Conn
	out    *bufio.Writer
	chunks io.WriteCloser // nil if Content-Length was sent
}

// Servers returns the filter's servers.
func (f *Rspamd) Servers() *filter.Servers { return f.servers }

// Begin implements filter.Filter. It starts an HTTP request whose body will be the message, chunked if the size is unknown.
func (f *Rspamd) Begin(ctx context.Context, m *filter.Mail) (filter.Scan, error) {
	c, err := f.servers.Dial(ctx)
	if err != nil {
		return nil, err
	}
	l := &rspamdScan{conn: c, out: bufio.NewWriter(c)}
	header := rspamdRequestHeader(m)
	if m.Size > 0 {
		header.Set("Content-Length", strconv.FormatInt(m.Size, 10))
	} else {
		header.Set("Transfer-Encoding", "chunked")
		l.chunks = httputil.NewChunkedWriter(l.out)
	}
	_, _ = l.out.WriteString("POST /checkv2 HTTP/1.1\r\n") // Write or Finish reports any error
	_ = header.Write(l.out)
	_, _ = l.out.WriteString("\r\n")
	return l, nil
}

// rspamdRequestHeader returns the HTTP headers that describe the client and the envelope (rspamd's manual, "HTTP
// headers"). Each value is kept on one line, because some are untrusted.
func rspamdRequestHeader(m *filter.Mail) http.Header {
	c := &m.Client
	h := http.Header{"Host": {"rspamd"}, "Connection": {"close"}}
	set := func(name, value string) {
		if value != "" {
			h[name] = append(h[name], mail.Printable(value))
		}
	}
	if c.IP.IsValid() {
		set("IP", c.IP.Unmap().String())
	}
	set("Hostname", c.Name)
	set("Helo", c.Helo)
	set("User", c.Login)
	set("TLS-Version", c.TLS)
	set("TLS-Cipher", c.Cipher)
	set("MTA-Name", c.Hostname)
	set("Queue-Id", m.ID)
	set("From", "<"+m.Envelope.From.String()+">")
	written := 0
	for _, r := range m.Envelope.Recipients {
		to := r.Address.String()
		written += len(to) + len("Rcpt: <>\r\n")
		if written > maxRecipientBytes {
			break
		}
		set("Rcpt", "<"+to+">")
	}
	return h
}

// Write implements filter.Scan.
func (s *rspamdScan) Write(p []byte) (int, error) {
	var to io.Writer = s.out
	if s.chunks != nil {
		to = s.chunks
	}
	n, err := to.Write(p)
	if err != nil {
		return n, s.explainWriteError(err)
	}
	return n, nil
}

// Finish implements filter.Scan.
func (s *rspamdScan) Finish(ctx context.Context) (filter.Finding, error) {
	s.conn.BindContext(ctx)
	if s.chunks != nil {
		_ = s.chunks.Close() // Flush reports any error
		_, _ = s.out.WriteString("\r\n")
	}
	if err := s.out.Flush(); err != nil {
		return filter.Finding{}, s.explainWriteError(err)
	}
	return s.readReply()
}

// explainWriteError returns rspamd's refusal if it sent one before closing the connection, and otherwise fails
// with err.
func (s *rspamdScan) explainWriteError(err error) error {
	if _, reason := s.readReply(); errors.Is(reason, filter.ErrCannotScan) {
		return reason
	}
	return s.conn.Fail(err)
}

// rspamdResponse holds the parts of rspamd's response that we use.
type rspamdResponse struct {
	Skipped bool    `json:"is_skipped"`
	Score   float64 `json:"Score"`
	Action  string  `json:"Action"`
	Symbols map[string]struct {
		Score float64 `json:"Score"`
	} `json:"Symbols"`
	Error string `json:"Error"`
}

// readReply reads and parses the response, and records the outcome on the connection.
func (s *rspamdScan) readReply() (filter.Finding, error) {
	var f filter.Finding
	all := &io.LimitedReader{R: s.conn, N: maxRspamdResponseBytes}
	response, err := http.ReadResponse(bufio.NewReader(all), nil)
	if err != nil {
		return f, s.conn.Fail(err)
	}
	if response.StatusCode == http.StatusRequestEntityTooLarge {
		s.conn.RecordSuccess()
		return f, fmt.Errorf("%w: it exceeds rspamd's max_message; raise the limit, or set \"size\" or \"on_error: skip\" on the filter", filter.ErrCannotScan)
	}
	var v rspamdResponse
	err = json.NewDecoder(response.Body).Decode(&v)
	switch {
	case v.Error != "" || response.StatusCode != http.StatusOK:
		return f, s.conn.Fail(fmt.Errorf("rspamd returned %s: %s", mail.Printable(response.Status), mail.Printable(v.Error)))
	case err != nil, v.Action == "" && !v.Skipped:
		return f, s.conn.Fail(errors.Join(s.conn.ProtocolError("rspamd returned no action for the message"), err))
	}
	s.conn.RecordSuccess()
	return filter.Finding{Score: v.Score, Found: v.summary()}, nil
}

// summary returns the action and the symbols, such as "reject: GTUBE MISSING_DATE". It is "" for "no action"
// without symbols.
func (v *rspamdResponse) summary() string {
	names := slices.SortedFunc(maps.Keys(v.Symbols), func(a, b string) int {
		return cmp.Or(cmp.Compare(v.Symbols[b].Score, v.Symbols[a].Score), cmp.Compare(a, b))
	})
	text := mail.Printable(v.Action + ": " + strings.Join(names, " "))
	if len(names) == 0 {
		text = mail.Printable(v.Action)
		if text == "no action" {
			return ""
		}
	}
	if len(text) > maxSummaryBytes {
		text = strings.ToValidUTF8(text[:maxSummaryBytes], "") + "…"
	}
	return text
}

// Close implements filter.Scan.
func (s *rspamdScan) Close() error { return s.conn.Close() }
