package main

import (
	"testing"

	"quorumta/bench/throughput"
)

func TestScaleRejectsAnOverloadedCluster(t *testing.T) {
	for accepted, valid := range map[float64]bool{225: true, 220: true, 106: false} {
		var got throughput.Result
		got.Workload.Rate, got.AcceptRate, got.Accepted, got.Delivered = 225, accepted, 1000, 1000
		if err := checkKeptUp(got); (err == nil) != valid {
			t.Errorf("checkKeptUp() = %v at %.0f of 225 messages per second", err, accepted)
		}
	}
}
