package sendapi

import (
	"crypto/x509"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// Webhooks cannot reach non-public addresses. This test opens no connections.
func TestWebhooksRejectNonPublicAddresses(t *testing.T) {
	for text, want := range map[string]bool{
		"8.8.8.8": true, "2606:4700::1111": true,
		"127.0.0.1": false, "::1": false, "10.1.2.3": false, "172.16.0.1": false, "192.168.1.1": false, "169.254.169.254": false,
		"100.64.0.1": false, "0.0.0.0": false, "::": false, "224.0.0.1": false, "255.255.255.255": false, "fe80::1": false, "fd00::1": false,
		"::ffff:127.0.0.1": false, "::ffff:10.0.0.1": false, "64:ff9b::7f00:1": false, "2002:7f00:1::": false, "192.0.2.1": false,
	} {
		if got := isPublic(netip.MustParseAddr(text)); got != want {
			t.Errorf("isPublic(%s) = %t, want %t", text, got, want)
		}
	}
	loopback := netip.MustParsePrefix("127.0.0.0/8")
	for _, w := range []struct {
		WebhookOptions
		ok bool
	}{{WebhookOptions{}, false}, {WebhookOptions{Allowed: loopback.Contains}, true}} {
		if err := w.checkAddress("tcp4", "127.0.0.1:443", nil); (err == nil) != w.ok {
			t.Errorf("checkAddress(loopback) = %v, want allowed = %t", err, w.ok)
		}
	}
}

// The signature is that of the example in the specification of Standard Webhooks.
func TestSignature(t *testing.T) {
	const secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	p := webhookSender{Secret: secret}
	now := time.Unix(1614265330, 0)
	const want = "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="
	if got := p.sign(now, "msg_p5jXN8AQM9LWM0D4loKWxJek.1614265330.", []byte(`{"test": 2432232314}`)); got != want {
		t.Errorf("sign() = %s, want %s", got, want)
	}
	p.PreviousSecret, p.Until = secretPrefix+base64.StdEncoding.EncodeToString([]byte("old")), now.Add(time.Hour)
	if got := p.sign(now, "x.", nil); len(got) < len(want)*2 {
		t.Errorf("sign() during a rotation = %s, want two signatures", got)
	}
	if got := p.sign(now.Add(2*time.Hour), "x.", nil); len(got) != len(want) {
		t.Errorf("sign() after a rotation = %s, want one signature", got)
	}
}

// Repeated deferrals with the same reply are posted once.
func TestRepeatedDeferralIsPostedOnce(t *testing.T) {
	busy, full := mail.Reply{Code: 451, Text: "busy"}, mail.Reply{Code: 452, Text: "full"}
	var h []state.Record
	for _, r := range []struct {
		to    []uint32
		reply mail.Reply
	}{{[]uint32{0, 1}, busy}, {[]uint32{0}, busy}, {[]uint32{1}, full}, {[]uint32{0, 1}, full}} {
		h = append(h, state.Record{Event: &event.Deferred{Recipients: r.to, Attempt: event.Attempt{Reply: r.reply}}})
	}
	for _, x := range []struct {
		record, k int
		before    bool
	}{{0, 0, false}, {0, 1, false}, {1, 0, true}, {2, 0, false}, {3, 0, false}, {3, 1, true}} {
		if got := newAppEvent(&query.ApplicationEvent{History: h, Record: x.record}, nil).isRepeatedDeferral(x.k); got != x.before {
			t.Errorf("isRepeatedDeferral(record %d, recipient %d) = %t, want %t", x.record, x.k, got, x.before)
		}
	}
}

// An application without a key gets no events.
func TestRevokedApplicationGetsNoWebhooks(t *testing.T) {
	hooks := []state.Entry{{Key: "webhook/crm/a"}, {Key: "webhook/shop/a"}, {Key: "webhook/shop/b"}, {Key: "webhook/shop.eu/a"}}
	for want, applications := range map[string][]string{
		"": nil, "webhook/shop/a webhook/shop/b": {"shop", "new"}, "webhook/crm/a webhook/shop.eu/a": {"crm", "shop.eu"},
	} {
		var keys []string
		for _, n := range activeWebhooks(applications, hooks) {
			keys = append(keys, n.Key)
		}
		if got := strings.Join(keys, " "); got != want {
			t.Errorf("activeWebhooks(%q) = %q, want %q", applications, got, want)
		}
	}
}

// failingTransport fails every request with its text as the error.
type failingTransport string

// RoundTrip implements http.RoundTripper.
func (s failingTransport) RoundTrip(*http.Request) (*http.Response, error) {
	return nil, errors.New(string(s))
}

// Errors are truncated, because a certificate error can list hundreds of names.
func TestWebhookErrorIsTruncated(t *testing.T) {
	s, err := New(Options{Meter: noop.Meter{}})
	if err != nil {
		t.Fatal(err)
	}
	s.client.Transport = failingTransport("certificate is valid for \x1b[2J" + strings.Repeat("shop.example, ", 10_000))
	response, err := (&webhookSender{server: s, URL: "https://shop.example/"}).send(t.Context(), &Event{})
	if err == nil || !strings.HasPrefix(response, "no answer: certificate") || strings.Contains(response, "\x1b") || len(response) > 2*maxResponseText {
		t.Errorf("send() = %q, %v, want an error and a short, escaped \"no answer\" text", response, err)
	}
}

// The stored and logged response contains no secret from the URL, and is truncated.
func TestWebhookResponseIsSanitized(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			_, _ = io.WriteString(conn, "HTTP/1.1 500 \x1b[2J"+strings.Repeat("no ", 10_000)+"\r\nContent-Length: 0\r\n\r\n")
			_ = conn.Close()
		}
	}))
	t.Cleanup(server.Close)
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	for want, allowed := range map[string]func(netip.Addr) bool{"500 ": netip.MustParsePrefix("127.0.0.0/8").Contains, "no answer: ": nil} {
		s, err := New(Options{Webhooks: WebhookOptions{Allowed: allowed, Roots: roots}, Meter: noop.Meter{}})
		if err != nil {
			t.Fatal(err)
		}
		p := &webhookSender{server: s, URL: server.URL + "/hook?token=hidden"}
		response, err := p.send(t.Context(), &Event{})
		if err == nil || !strings.HasPrefix(response, want) || strings.Contains(response+err.Error(), "hidden") ||
			strings.Contains(response, "\x1b") || len(response) > 2*maxResponseText {
			t.Errorf("send() = %q, %v, want an error and a short, escaped text that starts with %q, without the token", response, err, want)
		}
	}
}
