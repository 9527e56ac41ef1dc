package webhook

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"mime"
	"net"
	"net/http"
	"sync"
	"time"

	"quorumta/delivery/transport"
	"quorumta/delivery/transport/local"
	"quorumta/internal/netutil"
	"quorumta/internal/tlsutil"
	"quorumta/mail"
	"quorumta/policy"
)

// Options configure a Transport. Zero values have defaults only where noted.
type Options struct {
	URL *policy.Template
	// Host is the server's name in events and logs.
	Host string
	// Headers holds additional request headers.
	Headers map[string]*policy.Template
	// Timeout applies separately to connecting, the TLS handshake, and waiting for the response after the body
	// is sent. The default is 30 s.
	Timeout time.Duration
	// TLS holds the trusted roots; nil means the system roots.
	TLS *tls.Config
	// Now is the wall clock; nil means time.Now.
	Now func() time.Time
}

// Transport implements transport.Opener.
type Transport struct {
	o      Options
	client *http.Client

	mu sync.Mutex
	// pausedUntil is the end of the pause that the server requested.
	pausedUntil time.Time
}

const (
	// maxRequestTime limits a whole request, in case the server reads slowly.
	maxRequestTime = 10 * time.Minute
	// maxRetryAfter caps the server's Retry-After header.
	maxRetryAfter = time.Hour
	// maxResponseBytes limits how much of a response body is recorded.
	maxResponseBytes = 1000
)

// New returns a webhook transport, with defaults applied to o.
func New(o Options) *Transport {
	o.Timeout = cmp.Or(o.Timeout, 30*time.Second)
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Transport{o: o, client: &http.Client{
		Transport: tlsutil.WithSystemRoots(&http.Transport{
			DialContext:           (&net.Dialer{Timeout: o.Timeout}).DialContext,
			TLSClientConfig:       o.TLS,
			TLSHandshakeTimeout:   o.Timeout,
			ResponseHeaderTimeout: o.Timeout,
			ForceAttemptHTTP2:     true,
			MaxIdleConnsPerHost:   60,
			IdleConnTimeout:       90 * time.Second,
		}),
		// A redirect would turn the POST into a GET. The operator must configure the final URL.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// Open implements transport.Opener. It fails during a pause that the server requested. The HTTP client pools
// the actual connections.
func (t *Transport) Open(context.Context) (transport.Conn, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if remaining := t.pausedUntil.Sub(t.o.Now()); remaining > 0 {
		text := "the server asked not to be retried until " + t.pausedUntil.UTC().Format(time.RFC3339)
		return nil, &transport.Error{Reply: mail.Reply{Code: 451, Enhanced: "4.3.2", Text: text}}
	}
	return &conn{Transport: t}, nil
}

// conn is a handle for posting messages. It holds no network connection.
type conn struct {
	*Transport
	// paused is set once the server has requested a pause.
	paused bool
}

// Peer implements transport.Conn.
func (c *conn) Peer() transport.Peer {
	return transport.Peer{Host: c.o.Host, FinalDelivery: true, MaxRecipients: 1}
}

// Closed implements transport.Conn.
func (c *conn) Closed() bool { return c.paused }

// Close implements transport.Conn.
func (c *conn) Close(context.Context) {}

// Send implements transport.Conn, for a message of one recipient.
func (c *conn) Send(ctx context.Context, m *transport.Message) (transport.Result, error) {
	res := transport.Result{Rcpts: make([]mail.Reply, 1), Finals: make([]mail.Reply, 1)}
	body := newBody(m)
	timeoutCtx, cancel := context.WithTimeout(ctx, maxRequestTime)
	defer cancel()
	request, err := c.newRequest(timeoutCtx, m, body)
	switch {
	case errors.Is(err, errUnsafeURL):
		res.Finals[0] = mail.Reply{Code: 553, Enhanced: "5.1.3", Text: err.Error()}
		return res, nil
	case err != nil:
		res.Finals[0] = mail.Reply{Code: 451, Enhanced: "4.3.5", Text: err.Error()}
		return res, nil
	}
	resp, err := c.client.Do(request)
	var respBody string
	if err == nil {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
		respBody = local.SanitizeOutput(netutil.RedactTarget(string(text), request.URL))
		_ = resp.Body.Close()
	}
	body.stopReads()
	if err != nil {
		res.DotSent = body.checked && body.err == nil
		return res, c.requestError(ctx, body, netutil.WithoutURL(err))
	}
	res.Finals[0] = c.responseReply(resp, respBody)
	if res.Finals[0].Positive() && !body.checked {
		// The server responded before reading the whole body. The claim must still be committed before the
		// result counts.
		_ = m.CheckFence()
	}
	res.DotSent = body.checked || res.Finals[0].Positive()
	return res, nil
}

// newRequest builds the POST request for m.
func (c *conn) newRequest(ctx context.Context, m *transport.Message, body *body) (*http.Request, error) {
	f := m.Source.PolicyInput(0)
	to, err := expandURL(c.o.URL, f)
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, to, body)
	if err != nil {
		return nil, fmt.Errorf("the transport's URL is invalid: %w", netutil.WithoutURL(err))
	}
	r.ContentLength = m.Size
	for name, x := range c.o.Headers {
		value, err := x.EvalEscaped(f, func(_, _, value string) (string, error) { return encodeHeaderValue(value), nil })
		if err != nil {
			return nil, err
		}
		r.Header.Set(name, value)
	}
	for name, value := range metadataHeaders(m, f) {
		r.Header.Set(name, encodeHeaderValue(value))
	}
	return r, nil
}

// metadataHeaders returns the request headers that describe the message.
func metadataHeaders(m *transport.Message, f *policy.Input) map[string]string {
	kind := "message/rfc822"
	if m.UTF8 {
		kind = "message/global" // RFC 6532, section 3.7
	}
	rcptHash := sha256.Sum256([]byte(f.Rcpt.String()))
	fields := map[string]string{
		"Content-Type": kind, "User-Agent": "quorumta",
		"Idempotency-Key":    fmt.Sprintf(`"%s-%x"`, m.ID, rcptHash[:8]),
		"Quorumta-Id":        string(m.ID),
		"Quorumta-Sender":    m.From.String(),
		"Quorumta-Recipient": f.Rcpt.String(),
	}
	if f.ClientIP.IsValid() {
		fields["Quorumta-Client"] = f.ClientIP.String()
	}
	if f.Login != "" {
		fields["Quorumta-Login"] = f.Login
	}
	return fields
}

// encodeHeaderValue encodes non-ASCII text for an HTTP header, as in mail (RFC 2047).
func encodeHeaderValue(s string) string { return mime.QEncoding.Encode("utf-8", s) }

// requestError wraps the error of a request that got no response in a *transport.Error, with the phase that it
// reached.
func (c *conn) requestError(ctx context.Context, b *body, err error) error {
	e := &transport.Error{Err: err}
	switch {
	case b.err != nil:
		e.Phase = transport.PhaseContent
		e.Err = b.err
		e.Local = true
	case b.checked:
		e.Phase = transport.PhaseDot
	case b.started:
		e.Phase = transport.PhaseContent
	}
	if ctx.Err() != nil && b.err == nil {
		e.Err = context.Cause(ctx)
		e.Local = true
	}
	return e
}
