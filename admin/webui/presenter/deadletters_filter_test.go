package presenter

import (
	"strings"
	"testing"

	"quorumta/admin/api"
)

func TestDeadLetterFilterSuggestsWholeAddresses(t *testing.T) {
	var letter api.DeadLetter
	letter.From = "shop@corp.example"
	letter.Recipients = []api.Recipient{{Address: "kunde0@x.example"}, {Address: "other@x.example"}}
	for _, query := range []string{"Kunde", "to:kunde"} {
		page := NewDeadLettersPage(Clock{}, query, &api.DeadLetters{}, nil)
		page.SuggestAddresses(&api.DeadLetters{Total: 1, Messages: []api.DeadLetter{letter}})
		note := page.Note.String()
		if !strings.Contains(note, "whole address") || !strings.Contains(note, "kunde0@x.example") || strings.Contains(note, "other@") {
			t.Errorf("%s: the note is %q, want a hint and the matching address", query, note)
		}
	}
}
