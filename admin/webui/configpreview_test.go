package webui

import (
	"fmt"
	"testing"
	"time"

	"quorumta/admin/webui/presenter"
)

// One admin's previews neither displace nor reveal those of another, and a repeated request joins the running one.
func TestPreviewsBelongToTheirAuthors(t *testing.T) {
	var s previewStore
	draft := presenter.Draft{Text: "limits: {}"}
	s.add(&preview{id: "first", by: "ann", draft: draft})
	for i := range 2 * maxPreviews {
		s.add(&preview{id: fmt.Sprint(i), by: "bob", endedAt: time.Now()})
	}
	if s.get("first", "ann") == nil || s.get("first", "bob") != nil || len(s.all) != 1+maxPreviewsPerUser {
		t.Errorf("the store has %d previews, want ann's for her only, and %d of bob's", len(s.all), maxPreviewsPerUser)
	}
	if running := s.add(&preview{id: "again", by: "ann", draft: draft}); running == nil || running.id != "first" || s.get("again", "ann") != nil {
		t.Errorf("add() = %+v, want the running preview and no second one", running)
	}
}
