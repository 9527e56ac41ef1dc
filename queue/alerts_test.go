package queue_test

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	exporter "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/metric"
	sdk "go.opentelemetry.io/otel/sdk/metric"

	"quorumta/admin/alert"
	"quorumta/admin/api"
	"quorumta/queue/event"
)

// The alerts about poison messages fire on the metrics that the queue really exports.
func TestQuarantineRaisesAlerts(t *testing.T) {
	var watchers []*alert.Watcher
	meter := func(name string) metric.Meter {
		registry := prometheus.NewRegistry()
		reader, err := exporter.New(exporter.WithRegisterer(registry))
		if err != nil {
			t.Error(err)
		}
		watchers = append(watchers, alert.New(alert.Options{Node: name, Gather: registry.Gather, Log: slog.New(slog.DiscardHandler)}))
		return sdk.NewMeterProvider(sdk.WithReader(reader)).Meter("queue")
	}
	fires := func(name, subject string) (found bool) {
		for _, w := range watchers {
			w.Evaluate(time.Now())
			found = found || slices.ContainsFunc(w.Alerts(), func(a api.Alert) bool { return a.Name == name && (subject == "" || a.Subject == subject) })
		}
		return found
	}
	(&world{names: []string{"n1", "n2", "n3"}, shards: 3, wait: 5 * time.Second, meter: meter}).run(t, func(t *testing.T, w *world) {
		leader, m := w.awaitLeader(1)
		id := w.submit(m, 1)
		for crashes := uint64(1); crashes <= 4; crashes++ {
			events := leader.CrashEvents(id, []uint32{0}, event.Process{Node: "n2", Boot: crashes})
			leader.Propose(t.Context(), []event.Group{{ID: id, Events: events}})
			if got := fires("QuorumtaMessageQuarantined", string(id)); got != (crashes == 4) {
				t.Fatalf("after %d crashes, the alert fires: %t", crashes, got)
			}
		}
		if fires("QuorumtaPoisonSubmission", "") {
			t.Fatal("the alert fires before any poison submission")
		}
		for _, name := range w.names {
			if w.submitUndecodable(w.nodes[name]) == nil {
				t.Fatal("the submission was accepted")
			}
		}
		if !fires("QuorumtaPoisonSubmission", "") {
			t.Error("a repeated poison submission raises no alert")
		}
	})
}
