package api

import (
	"strings"
	"testing"
)

// The first push is rolled back to the baseline, if there is one.
func TestRollbackOfFirstPush(t *testing.T) {
	if number, _, err := PlanRollback([]StoredConfiguration{{Number: 1, By: BaselineAuthor}, {Number: 2}}, nil); number != 1 || err != nil {
		t.Errorf("PlanRollback() = %d, %v; want 1", number, err)
	}
	if _, _, err := PlanRollback([]StoredConfiguration{{Number: 1}}, nil); err == nil || !strings.Contains(err.Error(), "no earlier configuration") {
		t.Errorf("PlanRollback() = %v, want no earlier configuration", err)
	}
}
