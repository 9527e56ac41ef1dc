package rejectlog

import (
	"strings"
	"testing"
	"time"

	"quorumta/queue/search/syntax"
)

func TestPartsOfNamesMatchOnRequest(t *testing.T) {
	r := Rejection{From: "ann@corp.example", To: []string{"accounts@harbour-foods.example"}}
	for text, want := range map[string]bool{"harbourfoods": true, "to:harbour": true, "foods.example": true, "from:harbour": false} {
		q, err := syntax.Parse(text, time.Now())
		if err != nil || r.matches(q) {
			t.Errorf("%s matches exactly, or is invalid: %v", text, err)
		}
		q.Partial = true
		if got := r.matches(q) && strings.Contains(string(r.appendLine(nil)), longestLiteral(q)); got != want {
			t.Errorf("%s matches partly = %t, want %t", text, got, want)
		}
	}
}
