package sendapi

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/textproto"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect/v2"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/mail"
	"quorumta/security/login"
)

// Only large or compressed send requests reserve memory, so a long poll for events does not block other
// applications' messages.
func TestOnlyLargeRequestsReserveMemory(t *testing.T) {
	s, err := New(Options{
		Application: func(string) string { return "shop" }, MaxMessageBytes: 3 << 20, Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		path, encoding    string
		size              int
		declared, accepts bool
	}{
		{path: "MessageEvents", size: 100}, {path: "MessageEvents", size: 100, declared: true},
		{path: "MessageSend", size: 100}, {path: "MessageSend", size: 100, declared: true},
		{path: "MessageSend", size: smallRequestBytes + 1, accepts: true}, {path: "MessageSend", size: smallRequestBytes + 1, declared: true, accepts: true},
		{path: "MessageSend", size: 100, declared: true, encoding: "gzip", accepts: true}, {path: "MessageSend", size: 100, encoding: "gzip", accepts: true},
	} {
		reached := false
		next := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			reached = true
			if body, err := io.ReadAll(r.Body); err != nil || len(body) != x.size {
				t.Errorf("%+v: the handler read %d bytes, %v, want the whole body", x, len(body), err)
			}
			all := max(memoryBudget, s.limits.Load().admission.maxRequestBytes)
			free := s.limits.Load().admission.totalMemory.TryAcquire(all)
			if free {
				s.limits.Load().admission.totalMemory.Release(all)
			}
			if free == x.accepts {
				t.Errorf("%+v: memory reserved = %t, want %t", x, !free, x.accepts)
			}
		})
		r := httptest.NewRequest(http.MethodPost, "/v1/"+x.path, io.MultiReader(bytes.NewReader(make([]byte, x.size)))) // of unknown length
		if x.declared {
			r.ContentLength = int64(x.size)
		}
		r.Header.Set("Content-Encoding", x.encoding)
		if s.authenticate(next).ServeHTTP(httptest.NewRecorder(), r); !reached {
			t.Errorf("%+v: the request did not reach the handler", x)
		}
	}
}

// Neither stalled uploads nor requests that wait for memory block another application.
func TestStalledUploadsDoNotBlockOthers(t *testing.T) {
	s, err := New(Options{
		Application: func(key string) string { return key }, MaxMessageBytes: 30 << 20,
		SpoolDir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{},
	})
	if err != nil {
		t.Fatal(err)
	}
	send := func(application string, body io.Reader, size int64, next http.HandlerFunc) int {
		r, w := httptest.NewRequest(http.MethodPost, sendPath, body), httptest.NewRecorder()
		r.ContentLength = size
		r.Header.Set("Authorization", "Bearer "+application)
		s.authenticate(next).ServeHTTP(w, r)
		return w.Code
	}
	reaches := func(http.ResponseWriter, *http.Request) {}
	var running sync.WaitGroup
	defer running.Wait()
	for range 5 {
		never, end := io.Pipe()
		defer end.Close()
		running.Go(func() { send("till", never, s.limits.Load().admission.maxRequestBytes, reaches) })
		if _, err := end.Write(make([]byte, 10)); err != nil {
			t.Fatal(err)
		}
	}
	large := func() io.Reader { return bytes.NewReader(make([]byte, 20<<20)) }
	inside, goOn := make(chan struct{}, 10), make(chan struct{})
	for range 5 { // only one fits in the application's half of the memory
		running.Go(func() {
			send("till", large(), 20<<20, func(http.ResponseWriter, *http.Request) { inside <- struct{}{}; <-goOn })
		})
	}
	<-inside
	if code := send("shop", large(), 20<<20, reaches); code != http.StatusOK {
		t.Errorf("another application got status %d, want 200", code)
	}
	close(goOn)
}

// Each application has its own spool quota.
func TestSpoolQuotaIsPerApplication(t *testing.T) {
	m := newAdmission(t.TempDir(), 1<<20)
	var all []func()
	enter := func(application string) error {
		r := httptest.NewRequest(http.MethodPost, sendPath, bytes.NewReader(make([]byte, 1<<20)))
		release, err := m.admit(r, application)
		all = append(all, release)
		return err
	}
	for i := range maxSpooledRequests {
		if err := enter("till"); err != nil {
			t.Fatalf("request %d: %v", i, err)
		}
	}
	if err := enter("till"); connect.CodeOf(err) != connect.CodeResourceExhausted {
		t.Errorf("admit() beyond the quota = %v, want resource_exhausted", err)
	}
	if err := enter("shop"); err != nil {
		t.Errorf("admit() for another application = %v, want nil", err)
	}
	for _, release := range all {
		release()
	}
	if err := enter("till"); err != nil || len(m.apps) != 1 {
		t.Errorf("admit() after all requests finished = %v with %d applications, want nil and 1", err, len(m.apps))
	}
}

// A client with too many concurrent requests is rejected.
func TestConcurrentRequestsAreLimitedPerClient(t *testing.T) {
	under := map[string]int{}
	enter := func(client string) (func(), bool) {
		if client != "192.0.2.1" && client != "application shop" { // httptest's client address
			t.Errorf("Acquire() called for the unexpected client %s", client)
		}
		under[client]++
		return func() { under[client]-- }, under[client] < 2
	}
	s, err := New(Options{Application: func(string) string { return "shop" }, Acquire: enter, Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}})
	if err != nil {
		t.Fatal(err)
	}
	query := func(h http.Handler) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		s.authenticate(h).ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/v1/MessageShow", nil))
		return w
	}
	var second *httptest.ResponseRecorder
	first := query(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { second = query(http.NotFoundHandler()) }))
	if first.Code != http.StatusOK || second == nil || second.Code != http.StatusTooManyRequests || second.Header().Get("Retry-After") == "" {
		t.Errorf("responses = %+v and %+v, want 200, and 429 with Retry-After", first, second)
	}
}

// An SMTP rejection maps to a retryable code only if a retry can help.
func TestSMTPRepliesMapToAPICodes(t *testing.T) {
	for _, x := range []struct {
		mail.Reply
		want connect.Code
	}{
		{mail.Reply{Code: 451, Enhanced: "4.3.0"}, connect.CodeUnavailable}, {mail.Reply{Code: 450, Enhanced: "4.7.1"}, connect.CodeResourceExhausted},
		{mail.Reply{Code: 452, Enhanced: "4.5.3"}, connect.CodeInvalidArgument}, {mail.Reply{Code: 452, Enhanced: "4.3.1"}, connect.CodeUnavailable},
		{mail.Reply{Code: 550, Enhanced: "5.7.1"}, connect.CodePermissionDenied}, {mail.Reply{Code: 550, Enhanced: "5.1.1"}, connect.CodeInvalidArgument},
	} {
		if got := (rejection{"to[0]", x.Reply}).code(); got != x.want {
			t.Errorf("code() for %s = %s, want %s", x.Reply, got, x.want)
		}
	}
}

// Long polls return when the server closes, and do not delay shutdown.
func TestCloseEndsLongPolls(t *testing.T) {
	s, err := New(Options{Meter: noop.Meter{}})
	if err != nil {
		t.Fatal(err)
	}
	if !s.waitToPoll(t.Context()) {
		t.Error("waitToPoll() = false before Close(), want true")
	}
	if s.Close(); s.waitToPoll(t.Context()) {
		t.Error("waitToPoll() = true after Close(), want false")
	}
}

// A long poll ends with an error if its key is revoked.
func TestRevokingKeyEndsLongPoll(t *testing.T) {
	var queried atomic.Int32
	application := func(string) string {
		if queried.Add(1) > 3 { // valid on arrival, before the handler, and for one poll
			return ""
		}
		return "shop"
	}
	s, err := New(Options{Queue: newQueue(t), Application: application, Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}})
	if err != nil {
		t.Fatal(err)
	}
	r := httptest.NewRequest(http.MethodPost, "/v1/MessageEvents", strings.NewReader(`{"wait_seconds": 60}`))
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	if s.Handler().ServeHTTP(w, r); w.Code != http.StatusUnauthorized {
		t.Errorf("response = %d %s, want 401", w.Code, w.Body)
	}
}

// An address that sends many invalid keys is locked out, except for applications that authenticated from it
// before. Repeating one old key is not guessing, and other addresses are unaffected.
func TestInvalidKeysCauseLockout(t *testing.T) {
	owners := map[string]string{"right": "shop", "other": "crm"}
	s, err := New(Options{
		Application: func(key string) string { return owners[key] }, FailedLogins: new(login.Lockout),
		MaxMessageBytes: 1 << 20, Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{},
	})
	if err != nil {
		t.Fatal(err)
	}
	query := func(from, key string) int {
		r, w := httptest.NewRequest(http.MethodPost, "/v1/MessageShow", nil), httptest.NewRecorder()
		r.RemoteAddr = from + ":1234"
		r.Header.Set("Authorization", "Bearer "+key)
		s.authenticate(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, r)
		return w.Code
	}
	const guesser, otherClient = "192.0.2.7", "192.0.2.8"
	for range 3 * login.MaxFailedAttempts {
		if code := query(guesser, "old"); code != http.StatusUnauthorized {
			t.Fatalf("a repeated old key got status %d, want 401", code)
		}
	}
	if code := query(guesser, "right"); code != http.StatusOK {
		t.Fatalf("a valid key got status %d, want 200", code)
	}
	for i := range login.MaxFailedAttempts {
		query(guesser, fmt.Sprint("guess ", i))
	}
	for _, x := range []struct {
		from, key string
		want      int
	}{
		{guesser, "one more", http.StatusTooManyRequests}, {guesser, "other", http.StatusTooManyRequests}, {guesser, "right", http.StatusOK},
		{otherClient, "other", http.StatusOK}, {otherClient, "x", http.StatusUnauthorized},
	} {
		if code := query(x.from, x.key); code != x.want {
			t.Errorf("%s with %s gets %d, want %d", x.from, x.key, code, x.want)
		}
	}
}

// Raising the size limit takes effect for later requests.
func TestLongerMessagesAfterAReload(t *testing.T) {
	s, err := New(Options{
		Application: func(string) string { return "shop" }, MaxMessageBytes: 1 << 20,
		SpoolDir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{},
	})
	if err != nil {
		t.Fatal(err)
	}
	handler := s.Handler()
	send := func() string {
		text := `{"text":"` + strings.Repeat("x", 4<<20) + `","unknown":1}`
		r, w := httptest.NewRequest(http.MethodPost, sendPath, strings.NewReader(text)), httptest.NewRecorder()
		r.Header.Set("Content-Type", "application/json")
		handler.ServeHTTP(w, r)
		return w.Body.String()
	}
	if lastResponse := send(); !strings.Contains(lastResponse, "is too large") {
		t.Errorf("response before the change = %s, want a size error", lastResponse)
	}
	s.SetMaxMessageBytes(5 << 20)
	if lastResponse := send(); !strings.Contains(lastResponse, "unknown field") { // the whole request was read
		t.Errorf("response after the change = %s, want an unknown field error", lastResponse)
	}
}

func TestOversizedMessageIsNotBlamedOnTheSender(t *testing.T) {
	for reply, want := range map[string]string{
		"552 5.3.4 Message exceeds the size limit": "552 5.3.4 Message exceeds the size limit",
		"553 5.7.1 Not your address":               "from: 553 5.7.1 Not your address",
	} {
		c := smtpClient{&textproto.Conn{Reader: *textproto.NewReader(bufio.NewReader(strings.NewReader(reply + "\r\n")))}}
		if _, err := c.readReply("from", 2); err == nil || err.Error() != want {
			t.Errorf("error = %v, want %q", err, want)
		}
	}
}
