package rejectlog

import (
	"fmt"
	"testing"
	"time"
)

// A search counts the rejections whose recipients were not stored, before and after their summary is written, unless
// they cannot match.
func TestSearchReportsSampling(t *testing.T) {
	w := newWorld(t, "n1", "n2")
	flooded := w.logs["n2"]
	unlisted := func(query string) int {
		return w.logs["n1"].Find(t.Context(), w.query(query), time.Time{}, 10).Unlisted
	}
	for i := range maxSimilar + 30 {
		if i == maxSimilar && unlisted("to:r110@x.example") != 0 {
			t.Error("sampling is reported before it has begun")
		}
		flooded.Add(Rejection{
			Stage: "rcpt", Client: "192.0.2.1", From: "app@corp.example", To: []string{fmt.Sprintf("r%d@x.example", i)}, Reply: "450 4.7.1 Later",
		})
	}
	w.now = w.now.Add(time.Second)
	for _, want := range []int{30, 29} { // the summary lists the last recipient
		for _, query := range []string{"to:r110@x.example", "r110@x.example", "from:app@corp.example"} {
			if got := unlisted(query); got != want {
				t.Errorf("%s: Unlisted = %d, want %d", query, got, want)
			}
		}
		for _, query := range []string{"to:r110@x.example from:other@corp.example", "192.0.2.2", "to:r110@x.example until:10m"} {
			if got := unlisted(query); got != 0 {
				t.Errorf("%s: Unlisted = %d, want 0", query, got)
			}
		}
		flooded.flushSummaries(false)
		w.must(flooded.flush())
	}
}
