package sendapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/admin/api"
)

// echoingTransport quotes the target of each request. It responds with its value as the status, or fails if that is 0.
type echoingTransport int

// RoundTrip implements http.RoundTripper.
func (status echoingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if status == 0 {
		return nil, errors.New("malformed HTTP status code " + r.URL.RequestURI())
	}
	return &http.Response{StatusCode: int(status), Status: fmt.Sprint(int(status), " ", r.URL.RequestURI()), Body: http.NoBody}, nil
}

// The attempts are limited, keep the failures of a busy webhook, have no part of its URL, and end with it.
func TestWebhookAttempts(t *testing.T) {
	s, err := New(Options{Meter: noop.Meter{}})
	if err != nil {
		t.Fatal(err)
	}
	orders := webhookID{"shop", "orders"}
	post := func(ctx context.Context, id webhookID, status echoingTransport) {
		s.client.Transport = status
		sender := &webhookSender{server: s, id: id, URL: "https://shop.example/hidden-path?token=hidden"}
		if _, err := sender.send(ctx, &Event{}); err != nil && strings.Contains(err.Error(), "hidden") {
			t.Errorf("the error %q quotes the URL", err)
		}
	}
	post(t.Context(), orders, 0)
	post(t.Context(), orders, http.StatusNotFound)
	for range 10 * api.MaxWebhookAttempts {
		post(t.Context(), orders, http.StatusOK)
	}
	post(t.Context(), webhookID{"crm", "orders"}, http.StatusOK)
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	post(interrupted, orders, 0)

	accepted := map[bool]int{}
	for _, a := range s.WebhookAttempts("shop") {
		accepted[a.Accepted]++
		if strings.Contains(a.Response, "hidden") {
			t.Errorf("the response %q quotes the URL", a.Response)
		}
	}
	if accepted[true] != api.MaxWebhookAttempts || accepted[false] != 2 {
		t.Errorf("%d accepted and %d failed attempts are kept, want %d and 2", accepted[true], accepted[false], api.MaxWebhookAttempts)
	}
	s.attempts.prune(func(id webhookID) bool { return id != orders })
	if shop, crm := s.WebhookAttempts("shop"), s.WebhookAttempts("crm"); len(shop) != 0 || len(crm) != 1 {
		t.Errorf("after the deletion of shop's webhook, it has %d attempts and crm %d, want 0 and 1", len(shop), len(crm))
	}
}
