package admin

import (
	"testing"
	"time"

	"quorumta/admin/api"
)

func TestListAndRemoveSuppressions(t *testing.T) {
	h := open(t)
	for _, key := range []string{"shop/a@one.example", "shop/b/c@two.example", "shop2/a@one.example"} {
		if err := h.queue.SetEntry(t.Context(), SuppressionKeyPrefix+key, "{}", time.Time{}); err != nil {
			t.Fatal(err)
		}
	}
	wait(t, h.queue.EntriesLoaded)
	if _, err := h.client.Change(t.Context(), api.ProcSuppressionRemove, api.SuppressionRemoveRequest{By: "ann"}); err == nil {
		t.Error("a request without a selection succeeded")
	}
	for _, c := range []struct {
		filter  api.SuppressionFilter
		dryRun  bool
		changed int
		left    string
	}{
		{api.SuppressionFilter{App: "shop", Addresses: []string{"A@One.example"}}, false, 1, "shop b/c@two.example;shop2 a@one.example;"},
		{api.SuppressionFilter{Since: &api.Time{Time: time.Now().Add(time.Hour)}}, false, 0, "shop b/c@two.example;shop2 a@one.example;"},
		{api.SuppressionFilter{Domain: "two.example"}, true, 1, "shop b/c@two.example;shop2 a@one.example;"},
		{api.SuppressionFilter{Domain: "two.example"}, false, 1, "shop2 a@one.example;"},
	} {
		done, err := h.client.Change(t.Context(), api.ProcSuppressionRemove,
			api.SuppressionRemoveRequest{SuppressionFilter: c.filter, DryRun: c.dryRun, By: "ann"})
		list, listErr := h.client.Call(t.Context(), api.ProcSuppressionList, api.SuppressionListRequest{})
		if err != nil || listErr != nil {
			t.Fatal(err, listErr)
		}
		left := ""
		for _, x := range list.Suppressions {
			left += x.App + " " + x.Address + ";"
		}
		if done.Changed != c.changed || left != c.left {
			t.Errorf("%+v: changed %d and left %q", c, done.Changed, left)
		}
	}
}
