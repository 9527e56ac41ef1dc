package compat

import (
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
