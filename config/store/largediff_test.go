package store

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
)

func TestDifferingPartsKeepEveryChangedLine(t *testing.T) {
	var lines []string
	for i := range 10_000 {
		lines = append(lines, fmt.Sprintf("host%d.example REJECT\n", i))
	}
	reader := func(lines []string) *io.SectionReader {
		text := strings.Join(lines, "")
		return io.NewSectionReader(strings.NewReader(text), 0, int64(len(text)))
	}
	for _, at := range []int{0, 1, 716, 717, 5000, len(lines) - 1} {
		edited := slices.Clone(lines)
		edited[at] = "new " + lines[at]
		before, after := reader(lines), reader(edited)
		oldPart, freshPart, err := differingParts(before, after)
		if err != nil || oldPart.Size() > before.Size()/4 {
			t.Fatalf("an edit of line %d leaves %d bytes, and the error %v", at, oldPart.Size(), err)
		}
		var out strings.Builder
		_ = listExtraLines(&out, "-", "removed", oldPart, after) // strings cannot fail
		_ = listExtraLines(&out, "+", "added", freshPart, before)
		if want := "-" + lines[at] + "+" + edited[at]; out.String() != want {
			t.Errorf("the diff is %q, want %q", out.String(), want)
		}
	}
}
