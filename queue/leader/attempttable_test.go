package leader

import "testing"

func TestQueryRevokesUnsentAttempt(t *testing.T) {
	tab, k := NewAttemptTable(), AttemptKey{ID: "a", Number: 1}
	tab.Begin(k, []uint32{0})
	if got := tab.Query(k); got != AttemptUnsent {
		t.Fatalf("Query() = %d, want Unsent", got)
	}
	if tab.Send(k) {
		t.Error("Send() = true after Query() reported Unsent, want false")
	}
}

func TestASentAttemptWaitsUntilItsOutcomeIsRecorded(t *testing.T) {
	tab, k := NewAttemptTable(), AttemptKey{ID: "a", Number: 1}
	tab.Begin(k, []uint32{0, 2})
	if !tab.Send(k) {
		t.Fatal("Send() = false, want true")
	}
	tab.End(k, []uint32{0})
	if got := tab.Query(k); got != AttemptAwaitingOutcome {
		t.Errorf("Query() with one recipient left = %d, want Waiting", got)
	}
	tab.End(k, []uint32{2})
	if tab.Len() != 0 || tab.Query(k) != AttemptUnsent {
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
	tab.Send(sent)
	tab.Send(revoked)
	tab.UndoSend(revoked)
	for _, k := range []AttemptKey{sent, unsent, revoked, {"b", 1}} {
		tab.MarkLost(k)
	}
	if tab.Query(sent) != AttemptLost || tab.Query(unsent) != AttemptUnsent || tab.Query(revoked) != AttemptUnsent {
		t.Errorf("Query() of lost attempts = %d, %d, %d, want Lost, Unsent, Unsent", tab.Query(sent), tab.Query(unsent), tab.Query(revoked))
	}
	if tab.Has(sent) || tab.Has(unsent) {
		t.Error("Has() = true for a lost attempt, want false")
	}
	tab.UndoSend(unsent)
	if tab.Send(unsent) {
		t.Error("Send() = true for an attempt that is not in the table, want false")
	}
}
