package api

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/internal/security/login/lockout"
	"quorumta/mail"
)

// What takes memory waits for room, and nothing else does: who waits for events for a minute keeps
// no message of another application out.
func TestRoomForRequests(t *testing.T) {
	s, err := New(Options{Application: func(string) string { return "shop" }, MaxMessage: 3 << 20, Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}})
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		path, encoding string
		size           int
		says, takes    bool
	}{
		{path: "MessageEvents", size: 100}, {path: "MessageEvents", size: 100, says: true}, {path: "MessageSend", size: 100}, {path: "MessageSend", size: 100, says: true},
		{path: "MessageSend", size: smallRequest + 1, takes: true}, {path: "MessageSend", size: smallRequest + 1, says: true, takes: true},
		{path: "MessageSend", size: 100, says: true, encoding: "gzip", takes: true}, {path: "MessageSend", size: 100, encoding: "gzip", takes: true},
	} {
		reached := false
		next := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			reached = true
			if body, err := io.ReadAll(r.Body); err != nil || len(body) != x.size {
				t.Errorf("%+v: %d octets arrive, %v", x, len(body), err)
			}
			all := max(memoryBudget, s.limits.Load().admission.maxRequest)
			free := s.limits.Load().admission.all.TryAcquire(all)
			if free {
				s.limits.Load().admission.all.Release(all)
			}
			if free == x.takes {
				t.Errorf("%+v: all room is free: %t", x, free)
			}
		})
		r := httptest.NewRequest(http.MethodPost, "/v1/"+x.path, io.MultiReader(bytes.NewReader(make([]byte, x.size)))) // of no known length
		if x.says {
			r.ContentLength = int64(x.size)
		}
		r.Header.Set("Content-Encoding", x.encoding)
		if s.authenticate(next).ServeHTTP(httptest.NewRecorder(), r); !reached {
			t.Errorf("%+v: refused", x)
		}
	}
}

// What was announced and is not sent keeps no message of another application out, and neither does
// what waits for room.
func TestAnnouncedAndNotSent(t *testing.T) {
	s, err := New(Options{Application: func(key string) string { return key }, MaxMessage: 30 << 20, Spool: t.TempDir(), Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}})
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
		running.Go(func() { send("till", never, s.limits.Load().admission.maxRequest, reaches) })
		if _, err := end.Write(make([]byte, 10)); err != nil {
			t.Fatal(err)
		}
	}
	large := func() io.Reader { return bytes.NewReader(make([]byte, 20<<20)) }
	inside, goOn := make(chan struct{}, 10), make(chan struct{})
	for range 5 { // of which half of the room takes one
		running.Go(func() {
			send("till", large(), 20<<20, func(http.ResponseWriter, *http.Request) { inside <- struct{}{}; <-goOn })
		})
	}
	<-inside
	if code := send("shop", large(), 20<<20, reaches); code != http.StatusOK {
		t.Errorf("another application gets %d", code)
	}
	close(goOn)
}

// An application has so much on the disk, and the others have it still.
func TestHalfSentRequests(t *testing.T) {
	m := newAdmission(t.TempDir(), 1<<20)
	var all []func()
	enter := func(application string) error {
		r := httptest.NewRequest(http.MethodPost, sendPath, bytes.NewReader(make([]byte, 1<<20)))
		leave, err := m.admit(r, application)
		all = append(all, leave)
		return err
	}
	for i := range maxSpooledRequests {
		if err := enter("till"); err != nil {
			t.Fatalf("request %d: %v", i, err)
		}
	}
	if err := enter("till"); connect.CodeOf(err) != connect.CodeResourceExhausted {
		t.Errorf("one more than allowed: %v", err)
	}
	if err := enter("shop"); err != nil {
		t.Errorf("another application: %v", err)
	}
	for _, leave := range all {
		leave()
	}
	if err := enter("till"); err != nil || len(m.apps) != 1 {
		t.Errorf("when all have gone: %v, %d applications", err, len(m.apps))
	}
}

// A client that has too much under way hears so, and nobody else does.
func TestRequestsOfOneClient(t *testing.T) {
	under := map[string]int{}
	enter := func(client string) (func(), bool) {
		if client != "192.0.2.1" && client != "application shop" { // the address is that of httptest
			t.Errorf("a client %s", client)
		}
		under[client]++
		return func() { under[client]-- }, under[client] < 2
	}
	s, err := New(Options{Application: func(string) string { return "shop" }, Enter: enter, Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}})
	if err != nil {
		t.Fatal(err)
	}
	ask := func(h http.Handler) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		s.authenticate(h).ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/v1/MessageShow", nil))
		return w
	}
	var second *httptest.ResponseRecorder
	first := ask(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { second = ask(http.NotFoundHandler()) }))
	if first.Code != http.StatusOK || second == nil || second.Code != http.StatusTooManyRequests || second.Header().Get("Retry-After") == "" {
		t.Errorf("%+v, %+v", first, second)
	}
}

// An application is told to come again where that helps, and only there.
func TestWhatRefusalsMean(t *testing.T) {
	for _, x := range []struct {
		mail.Reply
		want connect.Code
	}{
		{mail.Reply{Code: 451, Enhanced: "4.3.0"}, connect.CodeUnavailable}, {mail.Reply{Code: 450, Enhanced: "4.7.1"}, connect.CodeResourceExhausted},
		{mail.Reply{Code: 452, Enhanced: "4.5.3"}, connect.CodeInvalidArgument}, {mail.Reply{Code: 452, Enhanced: "4.3.1"}, connect.CodeUnavailable},
		{mail.Reply{Code: 550, Enhanced: "5.7.1"}, connect.CodePermissionDenied}, {mail.Reply{Code: 550, Enhanced: "5.1.1"}, connect.CodeInvalidArgument},
	} {
		if got := (refusal{"to[0]", x.Reply}).code(); got != x.want {
			t.Errorf("%s: %s, want %s", x.Reply, got, x.want)
		}
	}
}

// Who waits for events has an answer when the node ends, and does not hold it up.
func TestNobodyWaitsForAnEnd(t *testing.T) {
	s, err := New(Options{Meter: noop.Meter{}})
	if err != nil {
		t.Fatal(err)
	}
	if !s.waitToPoll(t.Context()) {
		t.Error("a request ends before the node")
	}
	if s.Close(); s.waitToPoll(t.Context()) {
		t.Error("a request waits on")
	}
}

// Whoever waits for events while its key is taken back hears nothing more.
func TestKeyTakenBackWhileEventsAreAwaited(t *testing.T) {
	var asked atomic.Int32
	application := func(string) string {
		if asked.Add(1) > 3 { // when it comes, before it is answered, and once while it waits
			return ""
		}
		return "shop"
	}
	s, err := New(Options{Queue: alone(t), Application: application, Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}})
	if err != nil {
		t.Fatal(err)
	}
	r := httptest.NewRequest(http.MethodPost, "/v1/MessageEvents", strings.NewReader(`{"wait_seconds": 60}`))
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	if s.Handler().ServeHTTP(w, r); w.Code != http.StatusUnauthorized {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

// TestWrongKeysAreGuesses: an address from which many have come is turned away, but for applications
// that were right there before. Who repeats an old key guesses nothing, and others are not concerned.
func TestWrongKeysAreGuesses(t *testing.T) {
	owners := map[string]string{"right": "shop", "other": "crm"}
	s, err := New(Options{
		Application: func(key string) string { return owners[key] }, Guesses: new(lockout.Table), MaxMessage: 1 << 20, Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{},
	})
	if err != nil {
		t.Fatal(err)
	}
	ask := func(from, key string) int {
		r, w := httptest.NewRequest(http.MethodPost, "/v1/MessageShow", nil), httptest.NewRecorder()
		r.RemoteAddr = from + ":1234"
		r.Header.Set("Authorization", "Bearer "+key)
		s.authenticate(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, r)
		return w.Code
	}
	const guesser, stranger = "192.0.2.7", "192.0.2.8"
	for range 3 * lockout.Most {
		if code := ask(guesser, "old"); code != http.StatusUnauthorized {
			t.Fatalf("an old key that is repeated gets %d", code)
		}
	}
	if code := ask(guesser, "right"); code != http.StatusOK {
		t.Fatalf("a right key gets %d", code)
	}
	for i := range lockout.Most {
		ask(guesser, fmt.Sprint("guess ", i))
	}
	for _, x := range []struct {
		from, key string
		want      int
	}{
		{guesser, "one more", http.StatusTooManyRequests}, {guesser, "other", http.StatusTooManyRequests}, {guesser, "right", http.StatusOK},
		{stranger, "other", http.StatusOK}, {stranger, "x", http.StatusUnauthorized},
	} {
		if code := ask(x.from, x.key); code != x.want {
			t.Errorf("%s with %s gets %d, want %d", x.from, x.key, code, x.want)
		}
	}
}

// TestLongerMessagesAfterAReload: what is too long for one limit is taken under the next.
func TestLongerMessagesAfterAReload(t *testing.T) {
	s, err := New(Options{Application: func(string) string { return "shop" }, MaxMessage: 1 << 20, Spool: t.TempDir(), Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}})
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
	if said := send(); !strings.Contains(said, "is too large") {
		t.Errorf("before: %s", said)
	}
	s.SetMaxMessage(5 << 20)
	if said := send(); !strings.Contains(said, "unknown field") { // it is read to its end
		t.Errorf("afterwards: %s", said)
	}
}
