package config

import (
	"strings"
	"testing"

	"quorumta/internal/config/lookups"
)

// TestUnmatchableListEntriesWarn checks that malformed entries cause warnings and alternative spellings do
// not.
func TestUnmatchableListEntriesWarn(t *testing.T) {
	f, err := Load(writeConfig(t, example), "")
	if err != nil {
		t.Fatal(err)
	}
	f.Lists = map[string]*lookups.Names{
		"fine":  {List: []string{"corp.example\u00a0", "@corp.example", "*.Corp.example.", "b\u00fccher.example", "a@corp.example", "<>"}},
		"wrong": {List: []string{"corp.example, branch.example", "\u201ccorp.example\u201d", "two words"}},
	}
	text := f.listWarnings()
	if len(text) != 3 || !strings.Contains(text[0], `lists.wrong: "corp.example, branch.example" can never match an address`) {
		t.Errorf("listWarnings() = %q, want 3 warnings about lists.wrong", text)
	}
	if all := strings.Join(f.Warnings(), "\n"); !strings.Contains(all, text[2]) {
		t.Errorf("Warnings() = %s, want it to include the list warnings", all)
	}
}
