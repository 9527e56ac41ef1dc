package lazyregexp

import "testing"

func TestInvalidPatternFailsEveryTestOfItsPackage(t *testing.T) {
	if got := New(`b+`).FindString("abbc"); got != "bb" {
		t.Errorf("FindString() = %q, want bb", got)
	}
	defer func() {
		if recover() == nil {
			t.Error("New() accepted an invalid pattern")
		}
	}()
	New(`(`)
}
