package sendapi

import (
	"bufio"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/admin/api"
	"quorumta/queue/summary"
)

// Every error is in the API's JSON format, and reaches a client that reads only after sending its whole
// request.
func TestErrorsAreJSONAndReachTheClient(t *testing.T) {
	s, err := New(Options{
		Application: func(string) string { return "shop" }, MaxMessageBytes: 3 << 20,
		SpoolDir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{},
	})
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(s.Handler())
	defer server.Close()
	const send, plain = "POST /v1/MessageSend", "application/json"
	for _, x := range []struct{ call, kind, body, want string }{
		{"POST /v1/Send", plain, "{}", "no such method"}, {"GET /v1/MessageSend", plain, "", "with POST"},
		{send, "application/x-www-form-urlencoded", "{}", "Content-Type"},
		{send, plain, "", "it is empty"}, {send, plain, `{"to":[}`, "at byte 8"}, {send, plain, `[]`, "the request: expected an object"},
		{send, plain, `{"to":"a@x.example"}`, "to: expected an array"}, {send, plain, `{"to":["a",1]}`, "to[1]: expected a string"},
		{send, plain, `{"tags":{"order":77}}`, "tags.order: expected a string"}, {send, plain, `{"send_at":"noon"}`, "send_at: expected an RFC 3339"},
		{
			send, plain, `{"attachments":[{},{"name":"a.pdf","content":""}]}`,
			`attachments[1].content: unknown field; valid fields are name, type, data, content_id (in "a.pdf")`,
		},
		{send, plain, strings.Repeat(" ", 30<<20), "the limit is 5242880"}, {"POST /v1/MessageShow", plain, strings.Repeat(" ", 1<<20), "the limit is 65536"},
	} {
		conn, err := net.Dial("tcp", server.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		var f Failure
		var r *http.Response
		if _, err = fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: x\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s",
			x.call, x.kind, len(x.body), x.body); err == nil {
			r, err = http.ReadResponse(bufio.NewReader(conn), nil)
		}
		if err == nil {
			err = json.NewDecoder(r.Body).Decode(&f)
		}
		if err != nil || f.Code == "" || !strings.Contains(f.Message, x.want) {
			t.Errorf("%s %.60s: response %+v, %v, want an error containing %q", x.call, x.body, f, err, x.want)
		}
		_ = conn.Close()
	}
}

func TestPossiblyDeliveredRecipients(t *testing.T) {
	recipients := []api.RecipientState{
		{Address: "a", State: summary.Removed}, {Address: "d", State: summary.Removed, MayBeDelivered: true}, {Address: "b", State: summary.Delivered},
		{Address: "c", State: summary.Bounced, AfterDelivery: true}, {Address: "e", State: summary.Dropped},
	}
	if got := possiblyDelivered(recipients); !slices.Equal(got, []string{"b", "c", "d"}) {
		t.Errorf("possiblyDelivered() = %v, want [b c d]", got)
	}
}
