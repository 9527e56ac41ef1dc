package importcmd

import (
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/migrate"
)

// The difference that every report lists for the postmaster is shown, but only other differences count.
func TestPostmasterDifferenceIsExpected(t *testing.T) {
	f := &config.File{Hostname: "mx.test"}
	rejected, accepted := migrate.ProbeResult{Reply: "554 5.7.1 no"}, migrate.ProbeResult{Routes: []migrate.ProbeRoute{{Hop: migrate.HopDiscarded}}}
	for _, c := range []struct {
		recipient     string
		before, after migrate.ProbeResult
		want          string
	}{
		{"postmaster@mx.test", rejected, accepted, "no difference was found, except for the postmaster"},
		{"postmaster@mx.test", accepted, rejected, "some mail would be handled differently"},
		{"postmaster@far.test", rejected, accepted, "some mail would be handled differently"},
	} {
		p := migrate.Probe{Recipient: c.recipient}
		result := probeResult{p, c.before, c.after, "", migrate.CompareProbeResults(c.before, c.after), isPostmasterDifference(f, p, c.before, c.after)}
		var out strings.Builder
		if err := summarizeProbes([]probeResult{result}, "main.cf").print(&out); err != nil ||
			!strings.Contains(out.String(), "Verdict: "+c.want) || !strings.Contains(out.String(), c.recipient) {
			t.Errorf("%v: %s; want %s", err, &out, c.want)
		}
	}
}
