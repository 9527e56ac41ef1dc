package futures

import (
	"testing"
	"testing/synctest"
	"time"
)

// A transfer waits for pending proposals, and no new proposal starts meanwhile.
func TestProposalsAndTransfersDoNotOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all Transfers
		if !all.Propose() {
			t.Fatal("Propose() = false without a transfer, want true")
		}
		go func() {
			time.Sleep(20 * time.Millisecond)
			if all.Propose() {
				t.Error("Propose() = true during a transfer, want false")
			}
			all.Proposed()
		}()
		began := time.Now()
		all.Begin(time.Second)
		if took := time.Since(began); took < 20*time.Millisecond || took > 25*time.Millisecond {
			t.Errorf("Begin() returned after %v, want 20ms", took)
		}
		if all.None(0) {
			t.Error("None() = true during a transfer, want false")
		}
		all.End()
		if !all.Propose() {
			t.Error("Propose() = false after the transfer, want true")
		}
		began = time.Now()
		all.Begin(time.Second) // the pending proposal never completes
		if took := time.Since(began).Round(10 * time.Millisecond); took != time.Second {
			t.Errorf("Begin() returned after %v, want 1s", took)
		}
	})
}
