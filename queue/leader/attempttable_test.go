package leader

import "testing"

func TestQueryRevokesUnsentAttempt(t *testing.T) {
	tab, k := NewAttemptTable(), AttemptKey{ID: "a", Number: 1}
	tab.Begin(k, []uint32{0})
	if got := tab.StatusForNewLeader(k); got != AttemptUnsent {
		t.Fatalf("Query() = %d, want Unsent", got)
	}
	if tab.RecordFinalDot(k) {
		t.Error("Send() = true after Query() reported Unsent, want false")
	}
}

func TestASentAttemptWaitsUntilItsOutcomeIsRecorded(t *testing.T) {
	tab, k := NewAttemptTable(), AttemptKey{ID: "a", Number: 1}
	tab.Begin(k, []uint32{0, 2})
	if !tab.RecordFinalDot(k) {
		t.Fatal("Send() = false, want true")
	}
	tab.End(k, []uint32{0})
	if got := tab.StatusForNewLeader(k); got != AttemptAwaitingOutcome {
		t.Errorf("Query() with one recipient left = %d, want Waiting", got)
	}
	tab.End(k, []uint32{2})
	if tab.Len() != 0 || tab.StatusForNewLeader(k) != AttemptUnsent {
		t.Error("a resolved attempt stays in the table")
	}
	tab.End(k, []uint32{2})
}

func TestAttemptIsLostOnlyIfDataMayHaveEnded(t *testing.T) {
	tab := NewAttemptTable()
	sent, unsent, revoked := AttemptKey{"a", 1}, AttemptKey{"a", 2}, AttemptKey{"a", 3}
	for _, k := range []AttemptKey{sent, unsent, revoked} {
		tab.Begin(k, []uint32{0})
	}
	tab.RecordFinalDot(sent)
	tab.RecordFinalDot(revoked)
	tab.UndoFinalDot(revoked)
	for _, k := range []AttemptKey{sent, unsent, revoked, {"b", 1}} {
		tab.MarkLost(k)
	}
	if tab.StatusForNewLeader(sent) != AttemptLost || tab.StatusForNewLeader(unsent) != AttemptUnsent || tab.StatusForNewLeader(revoked) != AttemptUnsent {
		t.Errorf("Query() of lost attempts = %d, %d, %d, want Lost, Unsent, Unsent",
			tab.StatusForNewLeader(sent), tab.StatusForNewLeader(unsent), tab.StatusForNewLeader(revoked))
	}
	if tab.Has(sent) || tab.Has(unsent) {
		t.Error("Has() = true for a lost attempt, want false")
	}
	tab.UndoFinalDot(unsent)
	if tab.RecordFinalDot(unsent) {
		t.Error("Send() = true for an attempt that is not in the table, want false")
	}
}
