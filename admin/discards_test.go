package admin

import (
	"fmt"
	"testing"

	"quorumta/admin/api"
	"quorumta/admin/rejectlog"
)

func TestRejectionsDoNotHideDiscards(t *testing.T) {
	h := openWithRecords(t)
	records := h.deps.Records
	for n := range 3 {
		records.Discards.Add(rejectlog.Rejection{From: "shop@a.example", To: []string{fmt.Sprint(n, "@b.example")}, Rule: "staging"})
	}
	for range 20 {
		records.Rejections.Add(rejectlog.Rejection{From: "shop@a.example", Reply: "550 no"})
	}
	search := func(query, cursor string) *api.Rejections {
		t.Helper()
		found, err := h.client.Call(t.Context(), api.ProcRejectionSearch, api.SearchRequest{Query: query, Cursor: cursor, Limit: 2})
		if err != nil {
			t.Fatal(err)
		}
		return found
	}
	if both := search("shop@a.example", ""); len(both.Rejections) != 2 || len(both.Discards) != 2 || !both.MoreDiscards || both.Discards[0].Rule != "staging" {
		t.Errorf("found %+v, want two rejections, two discards and more of them", both)
	}
	if found := search("is:refused", ""); len(found.Discards) > 0 {
		t.Errorf("is:refused finds the discards %+v", found.Discards)
	}
	first := search("is:discarded", "")
	if last := search("is:discarded", first.Cursor); len(first.Rejections) > 0 ||
		len(last.Discards) != 1 || last.Discards[0].To[0] != "0@b.example" || last.Cursor != "" {
		t.Errorf("is:discarded has the pages %+v and %+v, want the oldest discard alone on the second", first, last)
	}
	if again := search("is:discarded", first.Discards[1].Cursor); again.Discards[0].Cursor != first.Discards[1].Cursor {
		t.Errorf("the cursor of %+v leads to %+v", first.Discards[1], again.Discards[0])
	}
}
