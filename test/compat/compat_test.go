package compat

import (
	"slices"
	"strings"
	"testing"
)

func TestCompare(t *testing.T) {
	current := []string{"same: int", "new", "name", "other: string", "free: string", "wider: string, default \"x\"", "stricter: int, required"}
	for item, want := range map[string]string{
		"same: int": "", "name": "", "free: string, may be absent": "", "wider: string, required": "",
		"gone: int":                "gone was offered and is missing",
		"other: int":               "other was int and is string",
		"stricter: int":            "stricter was int and is int, required",
		"free: int, may be absent": "free was int, may be absent and is string",
	} {
		if got := strings.Join(compare([]string{item}, current), "\n"); !strings.HasPrefix(got, want) || (want == "") != (got == "") {
			t.Errorf("compare(%s) = %q, want %q", item, got, want)
		}
	}
}

func TestApplyChanges(t *testing.T) {
	baseline := []string{"gone", "kept", "size: 1"}
	offered := []string{"added: 3", "kept", "size: 2"}
	got, err := applyChanges(baseline, offered, []Change{{Old: "gone"}, {Old: "size: 1", New: "size: 2"}, {New: "added: 3"}})
	if want := []string{"kept", "size: 2", "added: 3"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("applyChanges() = %q, %v; want %q", got, err, want)
	}
	for _, stale := range []Change{{Old: "unknown"}, {Old: "kept"}, {New: "kept"}} {
		if _, err := applyChanges(baseline, offered, []Change{stale}); err == nil {
			t.Errorf("applyChanges accepted %q", stale)
		}
	}
}
