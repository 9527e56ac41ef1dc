package faults

import (
	"strings"
	"testing"
	"time"

	"quorumta/bench/sink"
	"quorumta/internal/testenv"
)

func TestMixedRoundUsesTheFallbackQueue(t *testing.T) {
	binary := testenv.Binary(t)
	report, err := Run(t.Context(), Options{
		Binary: binary, OldBinary: binary, Mixed: true, Dir: t.TempDir(), Faults: []string{"kill-majority"},
		Seed: 2, Duration: 12 * time.Second, Rate: 20, LoopbackOnly: true,
	}, func(line string) { t.Log(line) })
	if err != nil {
		t.Fatal(err)
	}
	if r := report.Results[0]; !r.OK() || !strings.Contains(r.Note, "fallback queues") {
		t.Errorf("result = %+v, want OK with mail in a fallback queue", r)
	}
}

func TestMixedNeedsAnOlderBinary(t *testing.T) {
	_, err := Run(t.Context(), Options{Mixed: true}, func(string) {})
	if err == nil || !strings.Contains(err.Error(), "--old") {
		t.Errorf("Run without an older binary = %v, want an error that names --old", err)
	}
}

func TestInspectorFindsEachDroppedValue(t *testing.T) {
	without := func(value string) sink.Transaction {
		drop := func(text string) string { return strings.Replace(text, value, "", 1) }
		const parameters = " NOTIFY=FAILURE ORCPT=rfc822;a-1@original.example"
		return sink.Transaction{
			ID: "a-1", Mail: drop("FROM:<a@bench.example> ENVID=a-1 RET=FULL"),
			Rcpts:  []string{"TO:<b@sink.example>" + parameters, drop("TO:<c@sink.example>" + parameters)},
			Header: drop(rcptHeader + "\r\n" + contentHeader + "\r\n"),
		}
	}
	var in inspector
	for _, value := range []string{rcptHeader, contentHeader, "ENVID=a-1", "RET=FULL", "NOTIFY=FAILURE", "ORCPT=rfc822;a-1@original.example"} {
		in.inspect(without(value))
		if got := in.takeFindings(); len(got) != 2 || !strings.HasSuffix(got[1], "lacks "+value) {
			t.Errorf("findings without %s = %q, want only that value", value, got)
		}
	}
	in.inspect(without(""))
	if got := in.takeFindings(); got != nil {
		t.Errorf("findings for a complete transaction = %q, want none", got)
	}
}
