package presenter

import (
	"slices"
	"strings"
	"testing"
)

func TestSuggest(t *testing.T) {
	names := []string{"maria@campus.example", "Maria@campus.example", "marie@campus.example", "ann@campus.example", "maira@campus.example"}
	for typed, want := range map[string][]string{
		"maira@campus.example":                  {"maria@campus.example", "marie@campus.example"}, // the input itself is not suggested
		"mara@campus.example":                   {"maira@campus.example", "maria@campus.example", "marie@campus.example"},
		"MARIA@campsu.example":                  {"maria@campus.example", "maira@campus.example", "marie@campus.example"},
		"an@x":                                  nil, // too short to guess
		"tom@campus.example":                    nil,
		strings.Repeat("x", 200) + "@x.example": nil,
	} {
		got := Suggest(typed, names)
		if typed == "mara@campus.example" {
			slices.Sort(got)
		}
		if !slices.Equal(got, want) {
			t.Errorf("Suggest(%s) = %q, want %q", typed, got, want)
		}
	}
}
