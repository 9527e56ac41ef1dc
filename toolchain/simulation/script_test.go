package simulation

import "testing"

func TestFoldedHeaderIsPrintedOnOneLine(t *testing.T) {
	if got, want := unfold("X-Report: a;\r\n\tb\r\n"), "X-Report: a; b"; got != want {
		t.Errorf("unfold() = %q, want %q", got, want)
	}
}
