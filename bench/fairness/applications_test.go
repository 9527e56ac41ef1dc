package fairness

import (
	"slices"
	"testing"
	"time"
)

func TestUndeliveredMailMissesTargets(t *testing.T) {
	prompt := slices.Repeat([]time.Duration{time.Millisecond}, 100)
	for name, c := range map[string]struct {
		s    sharingResult
		want bool
	}{
		"all prompt":       {sharingResult{sent: 100, delays: prompt, utilization: 0.96}, true},
		"two still queued": {sharingResult{sent: 102, delays: prompt, utilization: 0.96}, false},
		"two late":         {sharingResult{sent: 102, delays: slices.Concat(prompt, []time.Duration{time.Minute, time.Minute}), utilization: 0.96}, false},
		"nothing accepted": {sharingResult{utilization: 1}, false},
		"idle destination": {sharingResult{sent: 100, delays: prompt, utilization: 0.9}, false},
	} {
		if got := c.s.meetsTargets(); got != c.want {
			t.Errorf("%s: meetsTargets() = %t, want %t", name, got, c.want)
		}
	}
}
