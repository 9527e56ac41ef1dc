package sendapi

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/internal/encryption"
	"quorumta/queue"
)

// changingKeys is an encryption.Keys that a test changes.
type changingKeys struct {
	atomic.Pointer[encryption.FixedKeys]
}

func (k *changingKeys) Ring() *encryption.Ring           { return k.Load().Ring() }
func (k *changingKeys) Active() (*encryption.Key, error) { return k.Load().Active() }

// A webhook from before encryption moves to each new key with the same secret. A node without the key must not take it
// for a new webhook, which would get another secret.
func TestWebhookSecretIsEncrypted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := new(changingKeys)
		keys.Store(&encryption.FixedKeys{})
		q := newQueueWith(t, queue.Options{Keys: keys})
		s, err := New(Options{Queue: q, Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}})
		if err != nil {
			t.Fatal(err)
		}
		send(t, q, "shop")
		ctx, request := context.WithValue(t.Context(), callerKey{}, caller{application: "shop"}), &WebhookSet{Name: "orders", URL: "https://shop.example/"}
		first, err := s.setWebhook(ctx, request)
		if err != nil {
			t.Fatal(err)
		}
		lines := ""
		for range 2 {
			lines += encryption.GenerateKey() + "\n"
			ring, _ := encryption.ParseRing([]byte(lines))
			keys.Store(&encryption.FixedKeys{Loaded: ring, ActiveID: ring.Newest().ID()})
			time.Sleep(10 * time.Second)
			n, _ := q.GetEntry(webhookPrefix + "shop/orders")
			h, _, err := loadHook(s.o.Queue, "shop", "orders")
			if id, _ := encryption.SealingKeyID([]byte(n.Value)); id != ring.Newest().ID() ||
				strings.Contains(n.Value, first.Secret) || h.Secret != first.Secret {
				t.Fatalf("the webhook is stored as %q and read as %+v, %v; want the same secret under the newest key", n.Value, h, err)
			}
		}
		keys.Store(&encryption.FixedKeys{ActiveID: keys.Load().ActiveID})
		_, setErr := s.setWebhook(ctx, request)
		_, listErr := s.listWebhooks(ctx, nil)
		if connect.CodeOf(setErr) != connect.CodeUnavailable || connect.CodeOf(listErr) != connect.CodeUnavailable {
			t.Errorf("without the key, WebhookSet = %v and WebhookList = %v, want unavailable", setErr, listErr)
		}
	})
}
