package queue

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"

	sdk "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

func TestQueueMetrics(t *testing.T) {
	reader := sdk.NewManualReader()
	provider := sdk.NewMeterProvider(sdk.WithReader(reader))
	h := open(t, 1, Options{Meter: provider.Meter("test")})
	o := h.awaitLeader()
	for range 3 {
		h.submit([]byte("x\r\n"), "a@b.example")
	}
	rows := waitDue(t, o, 3)
	if err := h.ApplyAction(t.Context(), ActionHold, rows[0].ID, "op", ""); err != nil {
		t.Fatal(err)
	}
	c, err := o.Claim(t.Context(), rows[1].ID, []uint32{0})
	if err != nil {
		t.Fatal(err)
	}
	inDoubt := &event.InDoubt{Number: c.Number, Recipients: []uint32{0}, By: h.Process(), Term: o.Term()}
	if err := h.CommitOutcome(t.Context(), Outcome{ID: c.ID, Events: []event.Event{inDoubt}}); err != nil {
		t.Fatal(err)
	}
	var got metricdata.ResourceMetrics
	if err := reader.Collect(t.Context(), &got); err != nil {
		t.Fatal(err)
	}
	sums := map[string]int64{}
	for _, m := range got.ScopeMetrics[0].Metrics {
		switch data := m.Data.(type) {
		case metricdata.Sum[int64]:
			for _, p := range data.DataPoints {
				sums[m.Name] += p.Value
			}
		case metricdata.Gauge[int64]:
			for _, p := range data.DataPoints {
				name, _ := p.Attributes.Value("state")
				sums[m.Name+"/"+name.AsString()] += p.Value
			}
		case metricdata.Histogram[float64]:
			for _, p := range data.DataPoints {
				sums[m.Name] += int64(p.Count)
			}
		case metricdata.Gauge[float64]:
			sums[m.Name] = 1
		}
	}
	for name, want := range map[string]int64{
		"quorumta_queue_accepted":           3,
		"quorumta_queue_submit_duration":    3,
		"quorumta_queue_claims":             1,
		"quorumta_queue_resolved":           1,
		"quorumta_queue_in_doubt":           1,
		"quorumta_queue_messages/held":      1,
		"quorumta_queue_messages/due":       2,
		"quorumta_queue_messages/in_flight": 0,
		"quorumta_queue_messages/deferred":  0,
		"quorumta_queue_oldest_due_age":     1,
	} {
		if n, ok := sums[name]; !ok || n != want {
			t.Errorf("%s = %d (%v), want %d", name, n, ok, want)
		}
	}
}

func TestContentIsServedToOtherNodes(t *testing.T) {
	h := open(t, 1, Options{})
	h.awaitLeader()
	id := h.submit([]byte("x\r\n"), "a@b.example")
	request, err := json.Marshal(map[string]any{"id": id})
	if err != nil {
		t.Fatal(err)
	}
	want := append(received(id), "x\r\n"...)
	if b, err := h.serveContent(t.Context(), request); err != nil || !slices.Equal(b, want) {
		t.Errorf("serveContent() = %q, %v, want %q", b, err, want)
	}
	request, err = json.Marshal(map[string]any{"id": id, "n": 1})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := h.serveContent(t.Context(), request); !errors.Is(err, leader.ErrNotFound) {
		t.Errorf("serveContent() for a missing part = %v, want ErrNotFound", err)
	}
	if _, err := h.serveContent(t.Context(), []byte("{")); err == nil {
		t.Error("serveContent() with a malformed request succeeded, want an error")
	}
}

func TestProposalsFromOtherNodesAreServed(t *testing.T) {
	h := open(t, 1, Options{})
	h.awaitLeader()
	if _, err := h.shards.servePropose(t.Context(), []byte{0xff}); err == nil {
		t.Error("servePropose() with a malformed entry succeeded, want an error")
	}
	if reply, err := h.shards.servePropose(t.Context(), event.Encode(event.Entry{})); err != nil || len(reply) != 0 {
		t.Errorf("servePropose() with an empty entry = %v, %v, want an empty reply", reply, err)
	}
	id := h.submit([]byte("x\r\n"), "a@b.example")
	held := event.Encode(event.Entry{Groups: []event.Group{{ID: id, Events: []event.Event{&event.Held{By: "op"}}}}})
	h.shards.stopLeading(1)
	reply, err := h.shards.servePropose(t.Context(), held)
	if v := decodeVerdicts(reply, 1)[0]; err != nil || !v.NotProposed() {
		t.Errorf("servePropose() on a non-leader = %+v, %v, want not proposed", v, err)
	}
	if v := decodeVerdicts(reply, 2)[1]; v.IsDefinite() || v.NotProposed() {
		t.Errorf("verdict from a reply of the wrong length = %+v, want an unknown outcome", v)
	}
	for _, b := range []byte{respUnknown, respDiskFull} {
		if v := decodeVerdicts([]byte{b}, 1)[0]; v.IsDefinite() || v.NotProposed() != (b == respDiskFull) {
			t.Errorf("decodeVerdicts(%x) = %+v, want an indefinite verdict that is not proposed only for a full disk", b, v)
		}
	}
}

// A delivered recipient counts as in doubt if the client got 451.
func TestDeliveryAfter451CountsAsInDoubt(t *testing.T) {
	reader := sdk.NewManualReader()
	h := open(t, 1, Options{Meter: sdk.NewMeterProvider(sdk.WithReader(reader)).Meter("test")})
	o := h.awaitLeader()
	c, err := o.Claim(t.Context(), h.submit([]byte("x\r\n"), "a@b.example"), []uint32{0})
	if err != nil {
		t.Fatal(err)
	}
	delivered := &event.Delivered{Recipients: c.Recipients, Attempt: event.Attempt{Number: c.Number}}
	if err := h.CommitOutcome(t.Context(), Outcome{ID: c.ID, Events: []event.Event{delivered}}); err != nil {
		t.Fatal(err)
	}
	recalled := event.Group{ID: c.ID, Events: []event.Event{&event.InDoubt{Withdrawn: true}}}
	if v := h.shards.Propose(t.Context(), 1, recalled); v.Err != nil || v.Result != state.Applied {
		t.Fatalf("Propose(Doubted) = %+v, want Applied", v)
	}
	var got metricdata.ResourceMetrics
	if err := reader.Collect(t.Context(), &got); err != nil {
		t.Fatal(err)
	}
	for _, m := range got.ScopeMetrics[0].Metrics {
		if data, ok := m.Data.(metricdata.Sum[int64]); ok && m.Name == "quorumta_queue_in_doubt" && data.DataPoints[0].Value == 1 {
			return
		}
	}
	t.Error("quorumta_queue_in_doubt is missing or not 1")
}
