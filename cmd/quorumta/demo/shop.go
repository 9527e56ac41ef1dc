package demo

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"time"
)

// shopApp simulates an application that sends mail through the HTTP API. Its webhook URL is deliberately
// unreachable.
type shopApp struct {
	// APIAddresses lists the HTTP API addresses of the nodes, and Key is the shop's API key.
	APIAddresses []string
	Key          string
	// WebhookAddress is an address that refuses connections, used for the webhook.
	WebhookAddress string
}

// SendOrderConfirmations registers the webhook and sends an order confirmation at each interval until ctx is canceled.
func (s *shopApp) SendOrderConfirmations(ctx context.Context, interval time.Duration) {
	customers := []string{"ann@" + fullMailboxDomain, "lena@" + rejectingDomain, "hall@" + rejectingDomain, "tom@" + acceptingDomain, "ann@" + slowDomain}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	webhookSet := false
	for i := 0; ; i++ {
		at := s.APIAddresses[i%len(s.APIAddresses)]
		if !webhookSet {
			webhookSet = s.request(ctx, at, "WebhookSet", map[string]any{"name": "orders", "url": "https://" + s.WebhookAddress + "/orders"}) == nil
		}
		order := 4000 + i
		_ = s.request(ctx, at, "MessageSend", map[string]any{ // ignore errors: the node may be down
			"key": fmt.Sprint("order-", order), "from": "Shop <orders@" + acceptingDomain + ">", "to": []string{customers[rand.IntN(len(customers))]},
			"subject": fmt.Sprintf("Your order %d", order), "text": "Thank you.", "tags": map[string]string{"order": fmt.Sprint(order)},
		})
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// request calls an HTTP API method on the node at addr, with params as the JSON body.
func (s *shopApp) request(ctx context.Context, addr, method string, params map[string]any) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	body, err := json.Marshal(params)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+"/v1/"+method, bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Authorization", "Bearer "+s.Key)
	r.Header.Set("Content-Type", "application/json")
	a, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer func() { _ = a.Body.Close() }()
	if a.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(a.Body, 1000))
		return fmt.Errorf("the demo's API request %s failed with status %s: %s", method, a.Status, text)
	}
	return nil
}
