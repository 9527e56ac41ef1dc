package admin

import (
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
)

// Search finds both queued and completed messages by their history.
func TestMessagesAreFound(t *testing.T) {
	h := open(t)
	ctx := t.Context()
	next := func(after mail.MessageID) { // ids sort by time
		wait(t, func() bool { return time.Now().After(after.Time().Add(2 * time.Millisecond)) })
	}
	tried := h.submit(t, "one.example")
	h.deliver(t, tried)
	next(tried)
	gone := h.submit(t, "two.example")
	if _, err := h.client.Change(ctx, api.ProcQueueAction, api.ActionRequest{Action: api.ActionRemove, ID: gone, By: "me"}); err != nil {
		t.Fatal(err)
	}
	next(gone)
	held := h.submit(t, "one.example")
	if _, err := h.client.Change(ctx, api.ProcQueueAction, api.ActionRequest{Action: api.ActionHold, ID: held, By: "me"}); err != nil {
		t.Fatal(err)
	}
	for query, want := range map[string][]mail.MessageID{
		"":                               {held, gone, tried},
		string(gone):                     {gone},
		"r1@one.example":                 {held, tried},
		"A@from.example":                 {held, gone, tried},
		"two.example":                    {gone},
		"to:from.example":                nil,
		"<run-1@bench.example>":          {held, gone, tried},
		"192.0.2.1 -is:held":             {gone, tried},
		"mx.example":                     {tried},
		"host:mx.example reply:2.0.0 Ok": {tried},
		"is:removed":                     {gone},
		"is:open":                        {held, tried},
		"is:deferred":                    {tried},
		"subject:x since:1h":             {held, gone, tried},
		"until:1h":                       nil,
	} {
		found, err := h.client.Call(ctx, api.ProcMessageSearch, api.SearchRequest{Query: query})
		if err != nil || len(found.Missing) > 0 || found.Cursor != "" || found.Since == nil {
			t.Fatalf("Search(%s) = %+v, %v, want a complete result", query, found, err)
		}
		var ids []mail.MessageID
		for _, m := range found.Messages {
			ids = append(ids, m.ID)
		}
		if !slices.Equal(ids, want) {
			t.Errorf("Search(%s) = %v, want %v", query, ids, want)
		}
	}
	found, err := h.client.Call(ctx, api.ProcMessageSearch, api.SearchRequest{Query: "r2@one.example", Limit: 1})
	if err != nil || len(found.Messages) != 1 || found.Messages[0].ID != held || found.Cursor == "" {
		t.Fatalf("first page = %+v, %v, want the held message and a cursor", found, err)
	}
	found, err = h.client.Call(ctx, api.ProcMessageSearch, api.SearchRequest{Query: "r2@one.example", Cursor: found.Cursor, Limit: 5})
	if err != nil || len(found.Messages) != 1 || found.Cursor != "" {
		t.Fatalf("second page = %+v, %v, want 1 message and no cursor", found, err)
	}
	if m := found.Messages[0]; m.ID != tried || m.State != "deferred" || m.From != "a@from.example" || m.Subject != "x" ||
		!slices.Equal(m.To, []string{"r2@one.example", "r1@one.example"}) || m.Recipients != 2 || m.Next == nil || m.Replied == nil {
		t.Errorf("result = %+v, want the deferred message with the matching recipient first", m)
	}
}

func TestInvalidSearchesAreExplained(t *testing.T) {
	h := open(t)
	for want, q := range map[string]api.SearchRequest{
		"did you mean from:?": {Query: "form:x.example"},
		"invalid cursor":      {Cursor: "7"},
		"unknown time zone":   {Zone: "Mars/Olympus"},
		"the limit must be":   {Limit: 5000},
	} {
		if _, err := h.client.Call(t.Context(), api.ProcMessageSearch, q); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Search(%+v) = %v, want an error containing %q", q, err, want)
		}
	}
	found, err := h.client.Call(t.Context(), api.ProcMessageSearch, api.SearchRequest{Query: "2026-12-16T9:30", Zone: "+02:00"})
	if err != nil || len(found.Interpretation) != 1 || found.Interpretation[0] != "accepted from 2026-12-16 09:15 to 09:45" {
		t.Errorf("Search(time with zone) = %+v, %v, want it understood as 09:15 to 09:45", found, err)
	}
}

// The backlog is reported by domain, and outcomes by hour and by domain.
func TestBacklogAndOutcomesAreCounted(t *testing.T) {
	h := open(t)
	ctx := t.Context()
	h.deliver(t, h.submit(t, "one.example"))
	h.submit(t, "two.example")
	b, err := h.client.Call(ctx, api.ProcQueueBacklog, api.BacklogRequest{Limit: 1})
	if err != nil || b.Count != 2 || len(b.Domains) != 1 || len(b.Missing) > 0 {
		t.Fatalf("Backlog(limit 1) = %+v, %v, want 1 of 2 domains", b, err)
	}
	if d := b.Domains[0]; d.Domain != "two.example" || d.Recipients != 2 || d.Oldest.IsZero() || d.NextAttempt == nil {
		t.Errorf("largest backlog = %+v, want two.example with 2 recipients and its times", d)
	}
	var o *api.OutcomeList
	wait(t, func() bool { // until the index, which is updated in the background, has the attempt
		o, err = h.client.Call(ctx, api.ProcOutcomeList, api.OutcomesRequest{Limit: 10})
		return err != nil || len(o.Missing) == 0 && len(o.Domains) > 0
	})
	if err != nil || len(o.Hours) != 24 || len(o.Domains) != 1 || o.Domains[0].Domain != "one.example" {
		t.Fatalf("Outcomes() = %+v, %v, want 24 hours and only one.example", o, err)
	}
	var sum api.Outcomes
	for _, hour := range o.Hours {
		sum.Delivered += hour.Delivered
		sum.Deferred += hour.Deferred
	}
	if want := (api.Outcomes{Delivered: 1, Deferred: 1}); sum != want || o.Domains[0].Outcomes != want {
		t.Errorf("hourly sum = %+v, domain = %+v, want 1 delivered and 1 deferred in both", sum, o.Domains[0])
	}
}
