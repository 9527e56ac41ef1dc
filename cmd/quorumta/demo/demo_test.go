package demo

import (
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/internal/testenv"
)

// A run with one kill reports each step once, in order, and ends with the tally.
func TestChaosTimeline(t *testing.T) {
	binary := testenv.Binary(t)
	var out strings.Builder
	if err := runLoadDemo(t.Context(), options{Binary: binary, Nodes: 3, Duration: 15 * time.Second, Chaos: true, Rate: 20, Sessions: 3}, &out); err != nil {
		t.Fatalf("Run() = %v, want success:\n%s", err, &out)
	}
	want := regexp.MustCompile(`^Starting 3 nodes .*
Relaying 20 messages per second .*

 +TIME .*
.* Cluster ready: 3 queue shards, 3 replicas of each.
.* The next hop refuses to relay for n\d.
.* Takeover: n\d delivers the mail of n\d.
.* The next hop relays for n\d again.
.* Killed n\d with SIGKILL.
.* Failover: n\d took over shard \d.*
.* Restarted n\d; it has rejoined and caught up.
.* the queue is empty.

Result: accepted [1-9]\d*, delivered [1-9]\d*, lost 0, duplicated \d+
(  .*\n){1,3}verdict: PASS .*
$`)
	if !want.MatchString(out.String()) {
		t.Errorf("unexpected output:\n%s", &out)
	}
}

func TestLostMailFailsTheDemo(t *testing.T) {
	var out strings.Builder
	err := printResult(&out, harness.Verdict{Acknowledged: 5, Delivered: 4, Lost: 1}, load.Report{})
	if text := out.String(); !errors.Is(err, errMailLost) || !strings.Contains(text, "delivered 4, lost 1") || strings.Contains(text, "PASS") {
		t.Errorf("printResult() = %v, want errMailLost and the loss reported:\n%s", err, text)
	}
}
