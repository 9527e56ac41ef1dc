package mail

import "testing"

// All spellings of a user name fold to the same string.
func TestFoldLogin(t *testing.T) {
	for name, want := range map[string]string{
		"Bob": "bob", " bob ": "bob", "bob@": "bob", "ｂｏｂ": "bob", "b\u00adob": "bob",
		"bob\u200b": "bob", "\u00a0bob": "bob", "ann  lee": "ann lee", "\u212aurt": "kurt",
		"Ann@CORP.example.": "ann@corp.example", "ann@Bücher.example": "ann@xn--bcher-kva.example",
		"ann@XN--Bcher-kva.example": "ann@xn--bcher-kva.example", "ann @corp.example": "ann @corp.example",
		"ünal": "ünal", "corp\\bob": "corp\\bob", "bob.": "bob.", "": "", "@": "",
	} {
		if got := FoldLogin(name); got != want {
			t.Errorf("FoldLogin(%q) = %q, want %q", name, got, want)
		}
		if again := FoldLogin(want); again != want {
			t.Errorf("FoldLogin(%q) = %q, want it unchanged", want, again)
		}
	}
}
