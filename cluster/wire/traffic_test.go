package wire

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"quorumta/test/sim"
)

// sentBytes returns the traffic metric by peer, zone and kind.
func sentBytes(t *testing.T, r sdkmetric.Reader) map[[3]string]int64 {
	t.Helper()
	var all metricdata.ResourceMetrics
	if err := r.Collect(t.Context(), &all); err != nil {
		t.Fatal(err)
	}
	found := map[[3]string]int64{}
	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			if m.Name != "quorumta_raft_sent_bytes" {
				continue
			}
			for _, p := range m.Data.(metricdata.Sum[int64]).DataPoints {
				label := func(name string) string {
					v, _ := p.Attributes.Value(attribute.Key(name))
					return v.AsString()
				}
				found[[3]string{label("peer"), label("zone"), label("kind")}] = p.Value
			}
		}
	}
	return found
}

// Bytes sent to a member are counted once, under the right kind.
func TestTrafficIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, ca := sim.NewNetwork(), newAuthority(t)
		readers := map[string]sdkmetric.Reader{}
		port := func(name string) *Port {
			r := sdkmetric.NewManualReader()
			readers[name] = r
			return openWith(t, n, name, "c", ca.config(name), func(o *Options) {
				o.Meter = sdkmetric.NewMeterProvider(sdkmetric.WithReader(r)).Meter("")
				o.Zone = func(member string) string { return "zone of " + member }
			})
		}
		a, b := port("a"), port("b")
		const size = 300_000
		much := bytes.Repeat([]byte("x"), size)
		near, far := a.Open(7, func(string) {}), b.Open(7, func(string) {})
		defer near.Close()
		defer far.Close()
		far.Serve(func(context.Context, string, []byte) ([]byte, error) { return much, nil })

		check := func(reason, node, peer, kind string, f func()) {
			t.Helper()
			before := sentBytes(t, readers[node])
			f()
			synctest.Wait()
			for key, now := range sentBytes(t, readers[node]) {
				grown, wanted := now-before[key], key == [3]string{peer, "zone of " + peer, kind}
				if wanted && (grown < size || grown > size+size/20) || !wanted && grown > size/20 {
					t.Errorf("%s: %s counted %d more bytes as %v, want the payload under that kind only", reason, node, grown, key)
				}
			}
		}
		check("a call", "a", "b", "calls", func() {
			if _, err := a.Call(t.Context(), "b", "echo", much); err != nil {
				t.Error(err)
			}
		})
		check("a chunk of a snapshot", "b", "a", "snapshots", func() {
			if _, err := near.Call(t.Context(), "b/i", nil); err != nil {
				t.Error(err)
			}
		})
		for kind, beats := range map[string]bool{"appends": false, "heartbeats": true} {
			conn, err := near.DialAppends("b/i", time.Second)
			if err != nil {
				t.Fatal(err)
			}
			accepted, err := far.AcceptAppends()
			if err != nil {
				t.Fatal(err)
			}
			go func() { _, _ = bytes.NewBuffer(nil).ReadFrom(accepted) }()
			check(kind, "a", "b", kind, func() {
				conn.(*stream).CountAsHeartbeats(beats)
				if _, err := conn.Write(much); err != nil {
					t.Error(err)
				}
			})
		}
	})
}
