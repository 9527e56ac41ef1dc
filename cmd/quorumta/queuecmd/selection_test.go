package queuecmd

import (
	"strings"
	"testing"
	"time"
)

func TestSelectionIsDescribed(t *testing.T) {
	c := selectionFlags{Search: "since:yesterday 22:00", Age: "90m", Domain: "Shop.example"}
	parsed, err := c.parseSelection()
	now := time.Date(2027, 1, 1, 12, 0, 0, 0, time.FixedZone("CET", 3600))
	const want = "accepted since 2026-12-31 22:00 CET; accepted before 2027-01-01 10:30 CET; recipient domain shop.example"
	if got := strings.Join(c.describe(parsed, now), "; "); err != nil || got != want {
		t.Errorf("describe() = %q, %v, want %q", got, err, want)
	}
}
