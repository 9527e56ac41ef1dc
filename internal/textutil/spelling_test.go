package textutil

import "testing"

func TestDistanceCountsEachKindOfEditOnce(t *testing.T) {
	for word, want := range map[string]int{"sender": 0, "sneder": 1, "sendr": 1, "senders": 1, "sénder": 1, "snedr": 2, "": 6} {
		if got, back := EditDistance(word, "sender"), EditDistance("sender", word); got != want || back != want {
			t.Errorf("Distance between %q and sender = %d and %d, want %d", word, got, back, want)
		}
	}
}
