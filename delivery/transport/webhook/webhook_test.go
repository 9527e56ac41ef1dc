package webhook

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"quorumta/delivery/transport"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/policy"
)

// source implements transport.Source.
type source struct {
	content string
	facts   policy.Input
}

func (s source) Open() (io.ReadCloser, error)  { return io.NopCloser(strings.NewReader(s.content)), nil }
func (s source) PolicyInput(int) *policy.Input { return &s.facts }

func message(content, to string) *transport.Message {
	rcpt := mail.Address{Local: to, Domain: "them.example"}
	from := mail.Address{Local: "me", Domain: "us.example"}
	return &transport.Message{
		ID: "03e6nkxc0001w1vmbsd5", From: from, Recipients: []mail.Recipient{{Address: rcpt}},
		Size: int64(len(content)), Content: strings.NewReader(content),
		Source: source{content, policy.Input{Sender: from, Rcpt: rcpt, ClientIP: netip.MustParseAddr("192.0.2.9"), Login: "robot"}},
	}
}

func template(t *testing.T, s string) *policy.Template {
	t.Helper()
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	x, err := env.Template(s)
	if err != nil {
		t.Fatal(err)
	}
	return x
}

// server is a test HTTP server that counts its connections.
type server struct {
	*httptest.Server
	mu          sync.Mutex
	connections int
}

func serve(t *testing.T, secure bool, f http.HandlerFunc) *server {
	t.Helper()
	s := &server{Server: httptest.NewUnstartedServer(f)}
	s.EnableHTTP2 = true
	s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			s.mu.Lock()
			s.connections++
			s.mu.Unlock()
		}
	}
	if secure {
		s.StartTLS()
	} else {
		s.Start()
	}
	t.Cleanup(s.Close)
	return s
}

// to returns a Transport that posts to s and trusts its certificate.
func to(t *testing.T, s *server) *Transport {
	t.Helper()
	roots := x509.NewCertPool()
	if cert := s.Certificate(); cert != nil {
		roots.AddCert(cert)
	}
	return New(Options{
		URL: template(t, s.URL+"/mail/${rcpt.local}?x=1"), Host: "them.example",
		Headers: map[string]*policy.Template{"Authorization": template(t, "Bearer sesame"), "X-For": template(t, "<${rcpt.address}>")},
		TLS:     &tls.Config{RootCAs: roots},
	})
}

func send(t *testing.T, x *Transport, m *transport.Message) (transport.Result, error) {
	t.Helper()
	c, err := x.Open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close(t.Context())
	return c.Send(t.Context(), m)
}

// TestPostSendsMessageAndMetadata covers HTTP/1.1 and HTTP/2, connection reuse, and an Idempotency-Key that is
// stable per recipient.
func TestPostSendsMessageAndMetadata(t *testing.T) {
	for protocol, secure := range map[string]bool{"HTTP/1.1": false, "HTTP/2.0": true} {
		t.Run(protocol, func(t *testing.T) {
			var got []*http.Request
			var bodies []string
			s := serve(t, secure, func(w http.ResponseWriter, r *http.Request) {
				body, err := io.ReadAll(r.Body)
				if err != nil {
					t.Error(err)
				}
				got, bodies = append(got, r), append(bodies, string(body))
				w.WriteHeader(http.StatusAccepted)
			})
			x := to(t, s)
			large := "Subject: x\r\n\r\n" + strings.Repeat("0123456789\r\n", 100_000)
			for _, localPart := range []string{"a/b ü", "a/b ü", "otto"} {
				checks := 0
				m := message(large, localPart)
				m.BeforeDot = func() error { checks++; return nil }
				res, err := send(t, x, m)
				if err != nil || !res.DotSent || res.FinalOf(0).String() != "250 2.0.0 HTTP 202 Accepted" || checks != 1 {
					t.Fatalf("Send() = %+v, %v with %d fencing checks, want 250 and 1 check", res, err, checks)
				}
			}
			if s.connections != 1 {
				t.Errorf("got %d connections, want 1", s.connections)
			}
			r := got[0]
			if r.Proto != protocol || r.Method != "POST" || r.RequestURI != "/mail/a%2Fb%20%C3%BC?x=1" ||
				r.ContentLength != int64(len(large)) || bodies[0] != large {
				t.Errorf("request = %s %s %s with %d octets, want a POST of the whole message to the escaped URL", r.Proto, r.Method, r.RequestURI, r.ContentLength)
			}
			for name, want := range map[string]string{
				"Content-Type": "message/rfc822", "Authorization": "Bearer sesame", "Quorumta-Id": "03e6nkxc0001w1vmbsd5",
				"Quorumta-Sender": "me@us.example", "Quorumta-Recipient": `=?utf-8?q?"a/b_=C3=BC"@them.example?=`,
				"Quorumta-Client": "192.0.2.9", "Quorumta-Login": "robot",
			} {
				if r.Header.Get(name) != want {
					t.Errorf("header %s = %q, want %q", name, r.Header.Get(name), want)
				}
			}
			key := func(i int) string { return got[i].Header.Get("Idempotency-Key") }
			if !strings.HasPrefix(key(0), `"03e6nkxc0001w1vmbsd5-`) || key(0) != key(1) || key(0) == key(2) {
				t.Errorf("Idempotency-Keys = %s %s %s, want only the first two equal", key(0), key(1), key(2))
			}
		})
	}
}

func TestHTTPStatusDeterminesReply(t *testing.T) {
	for status, want := range map[int]string{
		200: "250 2.0.0 HTTP 200 OK", 204: "250 2.0.0 HTTP 204 No Content",
		400: "554 5.3.0 HTTP 400 Bad Request:\nno ?", 404: "554 5.3.0", 413: "552 5.3.4",
		401: "451 4.7.8", 407: "451 4.7.8", 408: "451 4.3.0", 425: "451 4.3.0", 429: "451 4.3.0",
		500: "451 4.3.0 HTTP 500 Internal Server Error:\nno ?", 503: "451 4.3.0",
		302: "451 4.3.5 HTTP 302 Found to /other: redirects are not followed",
	} {
		s := serve(t, false, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			w.Header().Set("Location", "/other")
			w.WriteHeader(status)
			if status >= 400 {
				_, _ = io.WriteString(w, "no \x1b\n")
			}
		})
		res, err := send(t, to(t, s), message("x\r\n", "a"))
		if got := res.FinalOf(0).String(); err != nil || !strings.HasPrefix(got, want) {
			t.Errorf("HTTP %d: reply = %q, want %q (error %v)", status, got, want, err)
		}
	}
}

// After a failed fencing check or read, the server must not receive a complete body.
func TestLocalFailureTruncatesRequest(t *testing.T) {
	stale := errors.New("stale")
	for name, change := range map[string]func(*transport.Message){
		"the look":    func(m *transport.Message) { m.BeforeDot = func() error { return stale } },
		"the content": func(m *transport.Message) { m.Content = io.MultiReader(strings.NewReader("half"), bad{stale}) },
	} {
		for _, secure := range []bool{false, true} {
			whole := make(chan error, 1)
			s := serve(t, secure, func(w http.ResponseWriter, r *http.Request) {
				_, err := io.Copy(io.Discard, r.Body)
				whole <- err
			})
			m := message(strings.Repeat("0123456789\r\n", 10_000), "a")
			change(m)
			res, err := send(t, to(t, s), m)
			var e *transport.Error
			if !errors.As(err, &e) || !e.Local || !errors.Is(err, stale) || res.DotSent || res.FinalOf(0).Code != 0 {
				t.Errorf("%s: Send() = %+v, %v, want a local error before the dot", name, res, err)
			}
			select {
			case err := <-whole:
				if err == nil {
					t.Errorf("%s: the server received the complete message", name)
				}
			case <-time.After(10 * time.Second): // the request never reached the handler
			}
		}
	}
}

type bad struct{ err error }

func (b bad) Read([]byte) (int, error) { return 0, b.err }

func TestMissingResponseIsInDoubtOnlyAfterLastBlock(t *testing.T) {
	unresponsive := serve(t, false, func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	})
	gone := serve(t, false, func(http.ResponseWriter, *http.Request) {})
	gone.Close()
	hangsUp := serve(t, false, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		panic(http.ErrAbortHandler)
	})
	for _, c := range []struct {
		name  string
		s     *server
		phase transport.Phase
		dot   bool
		late  bool
	}{{"silent", unresponsive, transport.PhaseDot, true, true}, {"gone", gone, 0, false, false}, {"hangs up", hangsUp, transport.PhaseDot, true, false}} {
		x := to(t, c.s)
		x.client.Transport.(*http.Transport).ResponseHeaderTimeout = 100 * time.Millisecond
		res, err := send(t, x, message("x\r\n", "a"))
		var e *transport.Error
		if !errors.As(err, &e) || e.Local || e.Phase != c.phase || res.DotSent != c.dot || e.Timeout() != c.late || res.FinalOf(0).Code != 0 {
			t.Errorf("%s: Send() = %+v, %v, want phase %v, Dot %v, timeout %v", c.name, res, err, c.phase, c.dot, c.late)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	m := message("x\r\n", "a")
	m.BeforeDot = func() error { cancel(); return nil }
	res, err := (&conn{Transport: to(t, unresponsive)}).Send(ctx, m)
	var e *transport.Error
	if !errors.As(err, &e) || !e.Local || !errors.Is(err, context.Canceled) || !res.DotSent {
		t.Errorf("Send() canceled at the last block = %+v, %v, want a local error with Dot set", res, err)
	}
}

func TestEarlySuccessStillRunsFencingCheck(t *testing.T) {
	responded := make(chan struct{})
	s := serve(t, false, func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusOK)
		_ = http.NewResponseController(w).Flush()
		close(responded)
	})
	half := strings.Repeat("x", 500_000)
	checks := 0
	m := message("", "a")
	m.Size = 2 * int64(len(half))
	m.Content = io.MultiReader(strings.NewReader(half), after{responded, strings.NewReader(half)})
	m.BeforeDot = func() error { checks++; return nil }
	res, err := send(t, to(t, s), m)
	if err != nil || !res.DotSent || !res.FinalOf(0).Positive() || checks != 1 {
		t.Errorf("Send() = %+v, %v with %d fencing checks, want success and 1 check", res, err, checks)
	}
}

// after is a reader that blocks until a channel is closed.
type after struct {
	it <-chan struct{}
	r  io.Reader
}

func (a after) Read(p []byte) (int, error) {
	<-a.it
	return a.r.Read(p)
}

func TestUntrustedCertificateIsRejected(t *testing.T) {
	s := serve(t, true, func(http.ResponseWriter, *http.Request) { t.Error("the untrusted server received a request") })
	x := New(Options{URL: template(t, s.URL)})
	res, err := send(t, x, message("x\r\n", "a"))
	var unknown x509.UnknownAuthorityError
	if !errors.As(err, &unknown) || res.DotSent {
		t.Errorf("Send() = %+v, %v, want UnknownAuthorityError before the dot", res, err)
	}
}

func TestRepairedSystemBundleNeedsNoReload(t *testing.T) {
	s := serve(t, true, func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) })
	install := testenv.SystemCABundle(t)
	install(testenv.NewCA(t).Leaf)
	x := New(Options{URL: template(t, s.URL)})
	if _, err := send(t, x, message("x\r\n", "a")); err == nil {
		t.Error("Send() trusts a server whose CA is not in the bundle")
	}
	install(s.Certificate())
	if _, err := send(t, x, message("x\r\n", "a")); err != nil {
		t.Errorf("Send() after the repair: %v", err)
	}
}

func TestRetryAfterPausesTransport(t *testing.T) {
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for after, want := range map[string]time.Duration{
		"90": 90 * time.Second, start.Add(2 * time.Minute).Format(http.TimeFormat): 2 * time.Minute,
		"1000000": time.Hour, "": 0, "soon": 0, "-5": 0, start.Add(-time.Hour).Format(http.TimeFormat): 0,
	} {
		for _, status := range []int{http.StatusTooManyRequests, http.StatusServiceUnavailable} {
			s := serve(t, false, func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				w.Header().Set("Retry-After", after)
				w.WriteHeader(status)
			})
			now := start
			x := to(t, s)
			x.o.Now = func() time.Time { return now }
			c, err := x.Open(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if res, err := c.Send(t.Context(), message("x\r\n", "a")); err != nil || res.FinalOf(0).Code != 451 {
				t.Errorf("Send() = %+v, %v, want 451", res, err)
			}
			if c.Closed() != (want > 0) {
				t.Errorf("Retry-After %q: Closed() = %t, want %t", after, c.Closed(), want > 0)
			}
			if now = start.Add(want - time.Second); want > 0 {
				var e *transport.Error
				if _, err := x.Open(t.Context()); !errors.As(err, &e) || e.Reply.Code != 451 ||
					!strings.Contains(e.Reply.Text, "not to be retried until 2026-01-01T0") {
					t.Errorf("Retry-After %q: Open() during the pause = %v, want 451", after, err)
				}
			}
			now = start.Add(want + time.Second)
			if _, err := x.Open(t.Context()); err != nil {
				t.Errorf("Retry-After %q: Open() after the pause failed: %v", after, err)
			}
		}
	}
}

func TestConfigurationErrorDefers(t *testing.T) {
	for _, x := range []*Transport{
		New(Options{URL: template(t, `http://127.0.0.1:1/${rcpt.domain.split(".")[7]}`)}),
		New(Options{URL: template(t, "http://[::1")}),
		New(Options{URL: template(t, "http://127.0.0.1:1/"), Headers: map[string]*policy.Template{"A": template(t, `${rcpt.domain.split(".")[7]}`)}}),
	} {
		if res, err := send(t, x, message("x\r\n", "a")); err != nil || res.FinalOf(0).Code != 451 || res.FinalOf(0).Enhanced != "4.3.5" || res.DotSent {
			t.Errorf("Send() = %+v, %v, want 451 4.3.5", res, err)
		}
	}
}

func TestFailuresOmitTokensInTheURL(t *testing.T) {
	for name, respond := range map[string]http.HandlerFunc{
		"no response": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"not found": func(w http.ResponseWriter, r *http.Request) {
			http.Error(w, "Cannot POST "+r.RequestURI, http.StatusNotFound)
		},
		"redirect": func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "https://them.example"+r.RequestURI, http.StatusMovedPermanently)
		},
	} {
		s := serve(t, false, respond)
		result, err := send(t, New(Options{URL: template(t, s.URL+"/in/sesame?a=1&key=sesame")}), message("x\r\n", "bob"))
		text := result.Finals[0].Text
		if err != nil {
			text = err.Error()
		}
		if text == "" || strings.Contains(text, "sesame") {
			t.Errorf("%s is reported as %q", name, text)
		}
	}
}
