package faults

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestMonthBeginsWithUpgrade(t *testing.T) {
	order := func(seed uint64) (names []string) {
		for _, f := range (Options{Month: true, Seed: seed}).monthSequence() {
			names = append(names, f.name)
		}
		return names
	}
	one := order(1)
	if one[0] != "upgraded" || one[len(one)-1] != "recovered" || !slices.Equal(one, order(1)) || slices.Equal(one, order(2)) {
		t.Errorf("want reproducible, distinct sequences from upgraded to recovered, got\nseed 1: %v\nseed 2: %v", one, order(2))
	}
	for name := range expectations {
		if !slices.Contains(one, name) {
			t.Errorf("expectations has an entry for %s, which is not in the month scenario", name)
		}
	}
}

func TestMonthReportsUnmetExpectations(t *testing.T) {
	const closing, later = "10.0.0.1:25 mail: 421 4.3.2 closing", "10.0.0.1:25 dot: 451 4.3.0 try later"
	for _, c := range []struct {
		fault  string
		result Result
		unmet  string
	}{
		{"rolling-restart", Result{Refusals: map[string]int{closing: 9}}, ""},
		{"rolling-restart", Result{Alerts: []string{"QuorumtaNodeDown"}}, "unexpected alert: QuorumtaNodeDown"},
		{"kill-leader", Result{Alerts: []string{"QuorumtaNodeDown"}}, ""},
		{"upgraded", Result{}, ""},
		{"upgraded", Result{Alerts: []string{"QuorumtaNodeDown"}}, ""},
		{"kill-leader", Result{}, "none of the expected alerts fired: QuorumtaNodeDown"},
		{"backed-up", Result{Refusals: map[string]int{later: 2}}, "2 times " + later},
		{"backed-up", Result{Transient: 3}, "3 messages were rejected although the cluster had quorum"},
		{"recovered", Result{Alerts: []string{"QuorumtaNodeDown"}, Transient: 3, Refusals: map[string]int{later: 2}}, ""},
	} {
		c.result.Unmet = expectations[c.fault].unmet(c.result)
		if got := strings.Join(c.result.Unmet, "; "); got != c.unmet || c.result.OK() != (c.unmet == "") {
			t.Errorf("%s: unmet(%+v) = %q, want %q", c.fault, c.result, got, c.unmet)
		}
	}
}

func TestAlarmsAreReadOnce(t *testing.T) {
	var text bytes.Buffer
	slog.New(slog.NewTextHandler(&text, nil)).Warn("alarm: Node n2 is gone", "alarm", "QuorumtaNodeDown", "do", "Start it again.")
	log := slog.New(slog.NewJSONHandler(&text, nil))
	log.Warn("alarm: The disk is full", "alarm", "QuorumtaDiskFull", "do", "Make room.")
	log.Warn("alarm: No next step", "alarm", "QuorumtaSilent", "do", "")
	log.Info("alarm is over: The disk fills", "alarm", "QuorumtaDiskFills")
	path := filepath.Join(t.TempDir(), "log")
	if err := os.WriteFile(path, append(text.Bytes(), "half a line"...), 0o600); err != nil {
		t.Fatal(err)
	}
	names := map[string]bool{}
	read, err := readAlerts(path, 0, names)
	if err != nil || read != int64(text.Len()) || len(names) != 2 || !names["QuorumtaNodeDown"] || !names["QuorumtaDiskFull"] {
		t.Fatalf("readAlarms read %d of %d bytes and returned %v, %v, want all bytes, QuorumtaNodeDown and QuorumtaDiskFull", read, text.Len(), names, err)
	}
	clear(names)
	if _, err := readAlerts(path, read, names); err != nil || len(names) > 0 {
		t.Errorf("second readAlarms = %v, %v, want no alerts", names, err)
	}
}
