package admin

import (
	"testing"

	"quorumta/admin/api"
	"quorumta/queue/totals"
)

func TestReportSaysWhatWasNotMeasured(t *testing.T) {
	for _, x := range []struct {
		messages int64
		volume   totals.Volume
		want     string
	}{
		{0, totals.Volume{}, "0 0"},
		{3, totals.Volume{}, "unknown unknown"},
		{3, totals.Volume{Messages: 2, Bytes: 50, Peak: 1}, ">=50 >=1"},
		{2, totals.Volume{Messages: 2, Bytes: 50, Peak: 1}, "50 1"},
	} {
		row := toReportRow(totals.Counts{Messages: x.messages}, x.volume)
		if bytes, peak := row.Volume(api.FormatInteger, api.FormatInteger, ">=", "unknown"); bytes+" "+peak != x.want {
			t.Errorf("%d messages with %+v are shown as %s %s, want %s", x.messages, x.volume, bytes, peak, x.want)
		}
	}
}
