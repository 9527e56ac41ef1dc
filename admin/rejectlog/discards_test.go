package rejectlog

import (
	"fmt"
	"testing"
)

func TestEveryDiscardIsFoundFromAnyNode(t *testing.T) {
	w := newWorld(t, "n1", "n2")
	for _, l := range w.logs {
		l.o.Discards = true
	}
	l := w.logs["n2"]
	l.Add(Rejection{
		Rule: "a", To: []string{"old@us.example"}, Rewritten: []string{"Jörg@new.example"}, HeaderID: "<Inv-7@shop.example>", QueueID: "06h9agcppr01frnsjry9",
	})
	for n := range 2 * maxSimilar {
		l.Add(Rejection{Rule: "b", From: "app@us.example", To: []string{fmt.Sprintf("u%d@b.example", n)}})
	}
	for range 2 { // first from the buffer, then from the file
		for text, want := range map[string]string{
			"old@us.example": "a", "to:jörg@new.example": "a", "<inv-7@shop.example>": "a", "inv-7@shop.example": "a", "06h9agcppr01frnsjry9": "a",
			"u150@b.example": "b", "u150@b.example is:discarded": "b", "is:refused": "", "-is:discarded": "", "is:delivered": "",
		} {
			if got := w.rules(text); got != want {
				t.Errorf("%s finds %q, want %q", text, got, want)
			}
		}
		w.must(l.flush())
	}
}
