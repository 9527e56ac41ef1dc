package sendapi

import (
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/textproto"
	"strings"
	"sync"
	"testing"

	"connectrpc.com/connect/v2"
	"go.opentelemetry.io/otel/metric/noop"
)

func TestKeyIsNotCheckedAgainstAnOutdatedConfiguration(t *testing.T) {
	for current, want := range map[bool]int{true: http.StatusUnauthorized, false: http.StatusServiceUnavailable} {
		s, err := New(Options{
			Application: func(string) string { return "" }, AwaitPolicy: func() bool { return current },
			Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{},
		})
		if err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		s.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/v1/MessageSend", strings.NewReader("{}")))
		if w.Code != want {
			t.Errorf("with a current configuration = %t: response = %d %s, want %d", current, w.Code, w.Body, want)
		}
	}
}

func TestKeyThatIsRevokedDuringMailSendsNothing(t *testing.T) {
	client, server := net.Pipe()
	var relay sync.WaitGroup
	defer relay.Wait()
	defer client.Close()
	relay.Go(func() {
		defer server.Close()
		c := textproto.NewConn(server)
		for range 3 { // the greeting, EHLO and MAIL
			_ = c.PrintfLine("250 ok")
			_, _ = c.ReadLine()
		}
	})
	_, err := smtpClient{textproto.NewConn(client)}.transact("shop", &submission{checkKey: unknownKeyError})
	if connect.CodeOf(err) != connect.CodeUnauthenticated {
		t.Errorf("transact() = %v, want unauthenticated", err)
	}
}
