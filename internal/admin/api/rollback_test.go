package api

import (
	"strings"
	"testing"
)

// The advice for undoing the first push does not assume where the configuration file is.
func TestRollbackOfFirstPush(t *testing.T) {
	if _, _, err := PlanRollback([]Pushed{{Number: 1}}, nil); err == nil || !strings.HasSuffix(err.Error(), "push FILE.before") {
		t.Errorf("PlanRollback() = %v, want advice to push FILE.before", err)
	}
}
