package scale

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"quorumta/internal/testenv"
)

// A small version of each scenario completes, and the background mail arrives.
func TestSmallScenariosComplete(t *testing.T) {
	binary := testenv.Binary(t)
	c := LargeCommand{Binary: binary, Lists: []int{300}, Messages: 2, Size: 1_000_000, Domains: 60, Aliases: 1000, Reloads: 2, Timeout: time.Minute}
	r, err := c.measure(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var text bytes.Buffer
	if err := r.Print(&text); err != nil {
		t.Fatal(err)
	}
	if len(r) != 5 || strings.Count(text.String(), "\n") != 8 {
		t.Errorf("got %d rows, want 5 rows printed as 8 lines", len(r))
	}
	for _, row := range r {
		// Check completion only, since timing is unreliable on a busy machine.
		if row.Failure != "" || row.Duration <= 0 || row.Memory == 0 || row.Background.Sent == 0 || row.Background.Refused != 0 || row.Background.Slowest <= 0 {
			t.Errorf("row = %+v, want a completed scenario with measurements and no refused background mail", row)
		}
	}
	t.Logf("\n%s", &text)
}

// A row fails if it exceeds a time or memory limit or delays background mail.
func TestRowIsOKOnlyWithinLimits(t *testing.T) {
	good := scenarioResult{
		Duration: time.Second, TimeLimit: time.Minute, Memory: 100 * megabyte, Background: backgroundSummary{Sent: 4, Slowest: time.Second / 10},
	}
	if !good.OK() || !(largeReport{good}).OK() {
		t.Error("OK() = false for a row within all limits")
	}
	for name, spoil := range map[string]func(*scenarioResult){
		"too long":    func(r *scenarioResult) { r.Duration = time.Hour },
		"too much":    func(r *scenarioResult) { r.Memory = 700 * megabyte },
		"not done":    func(r *scenarioResult) { r.Failure = "3 of 4 recipients" },
		"refused":     func(r *scenarioResult) { r.Background.Refused = 1 },
		"late":        func(r *scenarioResult) { r.Background.Slowest = 2 * time.Second },
		"none beside": func(r *scenarioResult) { r.Background.Sent = 0 },
	} {
		bad := good
		spoil(&bad)
		if bad.OK() || (largeReport{good, bad}).OK() {
			t.Errorf("%s: OK() = true for %+v, want false", name, bad)
		}
	}
	if (largeReport{}).OK() {
		t.Error("OK() = true for an empty report, want false")
	}
}
