package migrate

import (
	"strings"
	"testing"

	"quorumta/internal/config"
	"quorumta/internal/migrate/probe"
)

// The difference that every report lists for the postmaster is shown, but only other differences count.
func TestPostmasterDifferenceIsExpected(t *testing.T) {
	f := &config.File{Hostname: "mx.test"}
	rejected, accepted := probe.Answer{Reply: "554 5.7.1 no"}, probe.Answer{Routes: []probe.Route{{Hop: probe.Discarded}}}
	for _, c := range []struct {
		recipient     string
		before, after probe.Answer
		want          string
	}{
		{"postmaster@mx.test", rejected, accepted, "no difference was found, except for the postmaster"},
		{"postmaster@mx.test", accepted, rejected, "some mail would be handled differently"},
		{"postmaster@far.test", rejected, accepted, "some mail would be handled differently"},
	} {
		p := probe.Probe{Recipient: c.recipient}
		result := probeResult{p, c.before, c.after, "", probe.Compare(c.before, c.after), isPostmasterDifference(f, p, c.before, c.after)}
		var out strings.Builder
		if err := summarizeProbes([]probeResult{result}, "main.cf").print(&out); err != nil || !strings.Contains(out.String(), "Verdict: "+c.want) || !strings.Contains(out.String(), c.recipient) {
			t.Errorf("%v: %s; want %s", err, &out, c.want)
		}
	}
}
