package filter

import (
	"strings"
	"testing"

	"quorumta/mail/header"
)

// Insert indexes count our own Received field. Other edits do not.
func TestApplyPositionsFields(t *testing.T) {
	h := header.Header{"A: 1\r\n", "no field\r\n", "B: 2\r\n", "A: 3\r\n"}
	insert := func(at int) Edit { return Edit{Kind: EditInsert, Index: at, Name: "X", Value: " x"} }
	for want, edits := range map[string][]Edit{
		"X|A: 1|no field|B: 2|A: 3":     {insert(1)},
		"X^A: 1|no field|B: 2|A: 3":     {insert(0)},
		"A: 1|X|no field|B: 2|A: 3":     {insert(2)},
		"A: 1|no field|B: 2|A: 3|X":     {insert(4)},
		"A: 1|no field|B: 2|A: 3|X|X":   {insert(9), insert(9)},
		"X|X^X|A: 1|no field|B: 2|A: 3": {insert(0), insert(1), insert(3)},
		"A: 1|no field|B: 2|A: 4":       {{Kind: EditReplace, Index: 2, Name: "A", Value: " 4"}},
		"no field|B: 2|A: 3":            {{Kind: EditReplace, Name: "A"}},
		"A: 1|no field|B: 2|A: 3|A: 4":  {{Kind: EditReplace, Index: 3, Name: "A", Value: " 4"}, {Kind: EditReplace, Index: 4, Name: "A"}},
		"^A: 1|no field|B: 2|A: 3":      {insert(0), {Kind: EditReplace, Index: 1, Name: "X"}},
	} {
		got, above := ApplyEdits(h, edits)
		var lines []string
		for _, f := range got {
			lines = append(lines, strings.NewReplacer("\r\n", "", "X: x", "X").Replace(string(f)))
		}
		text := strings.Join(lines[above:], "|")
		if above > 0 || strings.HasPrefix(want, "^") {
			text = strings.Join(lines[:above], "|") + "^" + text
		}
		if text != want {
			t.Errorf("Apply(%+v) = %s, want %s", edits, text, want)
		}
	}
}
