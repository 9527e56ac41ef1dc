package config

import (
	"strings"
	"testing"

	"quorumta/internal/config/lookups"
)

// TestListEntriesThatFitNothing: an entry that can never match is told, and one in
// another spelling is not.
func TestListEntriesThatFitNothing(t *testing.T) {
	f, err := Load(write(t, example), "")
	if err != nil {
		t.Fatal(err)
	}
	f.Lists = map[string]*lookups.Names{
		"fine":  {List: []string{"corp.example\u00a0", "@corp.example", "*.Corp.example.", "b\u00fccher.example", "a@corp.example"}},
		"wrong": {List: []string{"corp.example, branch.example", "\u201ccorp.example\u201d", "two words"}},
	}
	told := f.listWarnings()
	if len(told) != 3 || !strings.Contains(told[0], `lists.wrong: "corp.example, branch.example" can never match an address`) {
		t.Errorf("%q", told)
	}
	if all := strings.Join(f.Warnings(), "\n"); !strings.Contains(all, told[2]) {
		t.Errorf("%s", all)
	}
}
