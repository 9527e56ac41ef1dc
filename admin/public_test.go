package admin

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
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
	list, err := client.Call(t.Context(), api.ProcQueueList, api.ListRequest{If: `message.subject == "guess"`})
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
	if _, err := client.Change(t.Context(), api.ProcQueueAction, api.ActionRequest{Action: api.ActionRemove, All: true, By: "me"}); err == nil {
		t.Error("ApplyAction(remove) succeeded on the public socket")
	}
	if _, err := client.Call(t.Context(), api.ProcQueueShow, api.ShowRequest{ID: list.Messages[0].ID}); err == nil {
		t.Error("Show succeeded on the public socket")
	}
	for _, s := range []api.Selection{{Query: "guess"}, {App: "guess"}, {Login: "guess"}} {
		if _, err := client.Call(t.Context(), api.ProcQueueCount, api.CountRequest{Selection: s}); err == nil {
			t.Errorf("Count(%+v) succeeded, want it to be denied", s)
		}
	}
	if _, err := client.Call(t.Context(), api.ProcQueueCount, api.CountRequest{If: `subject == "guess"`}); err == nil {
		t.Error("Count with an expression succeeded on the public socket")
	}
	for grouping, allowed := range map[string]bool{"domain": true, "host": true, "sender": true, "application": false} {
		if _, err := client.Call(t.Context(), api.ProcQueueCount, api.CountRequest{GroupBy: grouping}); (err == nil) != allowed {
			t.Errorf("counting by %s = %v, want success: %t", grouping, err, allowed)
		}
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// jsonPaths returns the path of every JSON key in a value of type t that has no keys below it.
func jsonPaths(path string, t reflect.Type) (paths []string) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || t == reflect.TypeFor[api.Time]() {
		return []string{path}
	}
	for f := range t.Fields() {
		key, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if key != "-" {
			paths = append(paths, jsonPaths(strings.Trim(path+"."+key, "."), f.Type)...)
		}
	}
	return paths
}

// Every local user can read these keys. Add one only if it reveals no content, client, application or policy. The
// public socket never searches drop directories.
func TestPublicSocketShowsOnlyReviewedFields(t *testing.T) {
	for _, c := range []struct {
		handler any
		want    string
	}{
		{(*messageReader).listPublic, `id at state from size cause held held_by held_why restored attempts
			address state due tries error host reply remark first_failed last_failed warned
			waits.for waits.until waits.why waits.pause waits.rule waits.step waits.expires waits.warns
			doubts held_by held_why rerouted_to cursor stale`},
		{(*messageReader).countPublic, `total due deferred held in_flight restored suspended.shard suspended.at suspended.by suspended.backup
			stale drop_directories.nodes.node drop_directories.nodes.count drop_directories.nodes.files drop_directories.nodes.unknown
			ages.by ages.minutes ages.recipients ages.groups.name ages.groups.recipients ages.left_out`},
	} {
		response := reflect.TypeOf(c.handler).Out(0)
		var got []string
		for _, path := range jsonPaths("", response) {
			got = append(got, strings.TrimPrefix(strings.TrimPrefix(path, "messages."), "recipients."))
		}
		if want := strings.Fields(c.want); !slices.Equal(got, want) {
			t.Errorf("%s shows %q, want %q", response, got, want)
		}
	}
}

// A key that is renamed in package api must not silently vanish from the mailq socket.
func TestPublicFieldsExistInTheAPI(t *testing.T) {
	all := jsonPaths("", reflect.TypeFor[api.ListResponse]())
	for _, path := range jsonPaths("", reflect.TypeFor[publicList]()) {
		if !slices.Contains(all, path) {
			t.Errorf("api.ListResponse has no key %s", path)
		}
	}
}
