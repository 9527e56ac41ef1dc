package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
)

// Events can be streamed in chronological order and filtered by time, recipient or sender.
func TestEventsAreChronologicalAndFiltered(t *testing.T) {
	h := open(t)
	ctx := t.Context()
	// nextInstant returns a time between the earlier and the later events, whose times are whole milliseconds.
	nextInstant := func() *api.Time {
		instant := time.Now().Add(2 * time.Millisecond)
		wait(t, func() bool { return time.Since(instant) > 2*time.Millisecond })
		return &api.Time{Time: instant}
	}
	first := h.submit(t, "one.example")
	nextInstant()
	h.submit(t, "two.example")
	afterAcceptance := nextInstant()
	h.deliver(t, first) // its history now surrounds that of the second message
	listEvents := func(q api.EventsRequest) []string {
		t.Helper()
		var lines []string
		if err := h.client.Events(ctx, q, func(e *api.Event) error {
			lines = append(lines, strings.TrimSpace(fmt.Sprintf("%s %s", e.Event, e.Recipient)))
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		return lines
	}
	at := func(d time.Duration) *api.Time { return &api.Time{Time: time.Now().Add(d)} }
	ofFirst := []string{"claimed r1@one.example", "claimed r2@one.example", "delivered r1@one.example", "deferred r2@one.example"}
	for i, x := range []struct {
		query api.EventsRequest
		want  []string
	}{
		{api.EventsRequest{Since: at(-time.Hour)}, slices.Concat([]string{"accepted", "accepted"}, ofFirst)},
		{api.EventsRequest{Until: at(-time.Hour)}, nil},
		{api.EventsRequest{Since: at(time.Hour)}, nil},
		{api.EventsRequest{Since: afterAcceptance, Sender: "a@from.example"}, ofFirst},
		{api.EventsRequest{Recipient: "R2@one.example"}, []string{"accepted", "claimed r2@one.example", "deferred r2@one.example"}},
		{api.EventsRequest{Recipient: "two.example"}, []string{"accepted"}},
		{api.EventsRequest{Sender: "<>"}, nil},
		{api.EventsRequest{ID: first, Until: at(0)}, slices.Concat([]string{"accepted"}, ofFirst)},
	} {
		got := listEvents(x.query)
		if !slices.Equal(got, x.want) {
			t.Errorf("case %d: Events() = %q, want %q", i, got, x.want)
		}
	}
}

// Following starts now, or continues from the history without gaps or duplicates.
func TestEventsAreFollowedFromNow(t *testing.T) {
	h := open(t)
	before := h.submit(t, "one.example")
	for _, since := range []*api.Time{{Time: before.Time().Add(-time.Hour)}, nil} {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		received := make(chan string, 100)
		errStop := errors.New("enough")
		ended := make(chan error, 1)
		go func() {
			ended <- h.client.Events(ctx, api.EventsRequest{Follow: true, Since: since, Recipient: "r1@one.example", Sender: "from.example"},
				func(e *api.Event) error {
					received <- string(e.ID)
					if e.Event == "removed" {
						return errStop
					}
					return nil
				})
		}()
		var later string
		for queryTime := true; queryTime; { // until the stream is following
			id := h.submit(t, "one.example")
			h.submit(t, "two.example")
			select {
			case later = <-received:
				queryTime = false
			case <-time.After(50 * time.Millisecond):
			}
			if !queryTime {
				if _, err := h.client.Change(ctx, api.ProcQueueAction, api.ActionRequest{Action: api.ActionRemove, ID: id, By: "me"}); err != nil {
					t.Fatal(err)
				}
			}
		}
		if err := <-ended; !errors.Is(err, errStop) {
			t.Error(err)
		}
		close(received)
		counts := map[string]int{later: 1}
		for id := range received {
			counts[id]++
		}
		if (counts[string(before)] == 1) != (since != nil) {
			t.Errorf("since %v: got %d events for the earlier message, want 1 with since and 0 without", since, counts[string(before)])
		}
		for id, n := range counts {
			if n > 2 { // accepted and removed
				t.Errorf("got events for %s %d times, want at most 2", id, n)
			}
		}
		cancel()
	}
}
