package queuecmd

import (
	"testing"

	"quorumta/admin/api"
)

func TestMedianIsPrintedAsARange(t *testing.T) {
	for ms, want := range map[int64]string{0: "-", 10: "0-10ms", 40: "20-40ms", 5120: "2-6s", 163_840: "1-3m", 10 << 20: "1-3h", api.SlowestClassMS: ">46h"} {
		if got := formatLatencyClass(ms); got != want {
			t.Errorf("formatLatencyClass(%d) = %q, want %q", ms, got, want)
		}
	}
}
