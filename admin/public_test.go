package admin

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/security/clientlimit"
)

// The mailq socket shows the senders and recipients of queued mail, and allows nothing else.
func TestPublicSocketOnlyListsTheQueue(t *testing.T) {
	h := open(t)
	h.submit(t, "to.example")
	path := filepath.Join(t.TempDir(), "queue")
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- h.server.ServePublic(ctx, path, clientlimit.Guard{Log: slog.New(slog.DiscardHandler)}, func() {})
	}()
	wait(t, func() bool { info, err := os.Stat(path); return err == nil && info.Mode().Perm() == 0o666 })
	client := api.DialSocket(path)
	defer client.Close()
	list, err := client.List(t.Context(), api.ListRequest{Selection: api.Selection{If: `message.subject == "guess"`}})
	if err != nil || len(list.Messages) != 1 {
		t.Fatalf("List() = %+v, %v, want 1 message", list, err)
	}
	text, err := json.Marshal(list)
	if err != nil {
		t.Fatal(err)
	}
	for want, exists := range map[string]bool{"a@from.example": true, "r2@to.example": true, "run-1": false, "subject": false, "192.0.2.1": false} {
		if strings.Contains(string(text), want) != exists {
			t.Errorf("the list contains %s: %v, want the opposite; list: %s", want, !exists, text)
		}
	}
	if _, err := client.ApplyAction(t.Context(), api.ActionRequest{Action: api.ActionRemove, All: true, By: "me"}); err == nil {
		t.Error("ApplyAction(remove) succeeded on the public socket")
	}
	if _, err := client.Show(t.Context(), api.ShowRequest{ID: list.Messages[0].ID}); err == nil {
		t.Error("Show succeeded on the public socket")
	}
	for _, s := range []api.Selection{{Query: "guess"}, {App: "guess"}, {Login: "guess"}} {
		if _, err := client.Count(t.Context(), api.CountRequest{Selection: s}); err == nil {
			t.Errorf("Count(%+v) succeeded, want it to be denied", s)
		}
	}
	if _, err := client.Count(t.Context(), api.CountRequest{Selection: api.Selection{If: `subject == "guess"`}}); err == nil {
		t.Error("Count with an expression succeeded on the public socket")
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
