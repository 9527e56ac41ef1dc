package group

import (
	"testing"
	"testing/synctest"
	"time"
)

// A transfer waits for pending proposals, and no new proposal starts meanwhile.
func TestProposalsAndTransfersDoNotOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all transferTracker
		if !all.BeginProposal() {
			t.Fatal("Propose() = false without a transfer, want true")
		}
		go func() {
			time.Sleep(20 * time.Millisecond)
			if all.BeginProposal() {
				t.Error("Propose() = true during a transfer, want false")
			}
			all.EndProposal()
		}()
		start := time.Now()
		all.Begin(time.Second)
		if elapsed := time.Since(start); elapsed < 20*time.Millisecond || elapsed > 25*time.Millisecond {
			t.Errorf("Begin() returned after %v, want 20ms", elapsed)
		}
		if all.IdleFor(0) {
			t.Error("None() = true during a transfer, want false")
		}
		all.End()
		if !all.BeginProposal() {
			t.Error("Propose() = false after the transfer, want true")
		}
		start = time.Now()
		all.Begin(time.Second) // the pending proposal never completes
		if elapsed := time.Since(start).Round(10 * time.Millisecond); elapsed != time.Second {
			t.Errorf("Begin() returned after %v, want 1s", elapsed)
		}
	})
}
