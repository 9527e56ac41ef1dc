package cli

import (
	"fmt"
	"slices"
	"testing"
)

// writes records each write separately.
type writes []string

func (w *writes) Write(b []byte) (int, error) {
	*w = append(*w, string(b))
	return len(b), nil
}

func TestTableIsWrittenAtOnce(t *testing.T) {
	var got writes
	table := NewTable(&got, 0)
	fmt.Fprint(table, "ID\tTO\n1234\tu@a.example\n")
	if err := table.Flush(); err != nil || !slices.Equal(got, writes{"ID    TO\n1234  u@a.example\n"}) {
		t.Errorf("wrote %q, error %v, want one write of the aligned table", got, err)
	}
}
