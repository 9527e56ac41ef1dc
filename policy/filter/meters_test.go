package filter

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"quorumta/policy"
)

// served is a filter that has servers.
type served struct {
	*fakeFilter
	servers *Servers
}

func (s served) Servers() *Servers { return s.servers }

// Counters start at 0, durations are recorded, and unavailable servers are reported.
func TestMeters(t *testing.T) {
	reader := metric.NewManualReader()
	m, err := NewMeters(metric.NewMeterProvider(metric.WithReader(reader)).Meter("filter"))
	if err != nil {
		t.Fatal(err)
	}
	chain := Chain{
		{Name: "spam", FailOpen: true, MaxSize: 5000, Filter: &fakeFilter{fails: []error{errors.New("broken"), errors.New("broken")}}},
		{Name: "look", Modifies: true, Filter: served{&fakeFilter{finding: Finding{Decision: policy.Decision{Verdict: policy.Hold}}},
			NewServers(ServersOptions{Addresses: []string{"a:1", "b:1"}, Log: slog.New(slog.DiscardHandler)})}},
	}
	m.Watch(chain)
	read := func() map[string]string {
		t.Helper()
		var all metricdata.ResourceMetrics
		if err := reader.Collect(t.Context(), &all); err != nil {
			t.Fatal(err)
		}
		values := map[string]string{}
		for _, x := range all.ScopeMetrics[0].Metrics {
			switch data := x.Data.(type) {
			case metricdata.Sum[int64]:
				for _, p := range data.DataPoints {
					f, _ := p.Attributes.Value("filter")
					o, _ := p.Attributes.Value("outcome")
					values[f.AsString()+" "+o.AsString()] = fmt.Sprint(p.Value)
				}
			case metricdata.Gauge[int64]:
				for _, p := range data.DataPoints {
					s, _ := p.Attributes.Value("server")
					values[s.AsString()] = fmt.Sprint(p.Value)
				}
			case metricdata.Histogram[float64]:
				for _, p := range data.DataPoints {
					f, _ := p.Attributes.Value("filter")
					values[f.AsString()] = fmt.Sprint(p.Count)
				}
			}
		}
		return values
	}
	if v := read(); v["spam error"] != "0" || v["look hold"] != "0" || v["a:1"] != "0" || len(v) != 2*len(outcomes)+2 {
		t.Errorf("metrics before the first message = %v, want all series at 0", v)
	}
	for _, content := range []string{small, small, small + strings.Repeat("a", 6000)} {
		if _, err := show(t, chain, content); err != nil {
			t.Fatal(err)
		}
	}
	chain[1].Filter.(served).servers.servers[1].isDown = true
	v := read()
	for name, want := range map[string]string{
		"spam error": "1", "spam none": "1", "spam too_large": "1", "spam": "2", "look hold": "3", "look": "3", "a:1": "0", "b:1": "1",
	} {
		if v[name] != want {
			t.Errorf("%s is %s, want %s, in %v", name, v[name], want, v)
		}
	}
}
