package cli

import (
	"bufio"
	"io"
	"text/tabwriter"
)

// Table aligns tab-separated cells in columns, two spaces apart. Its output is buffered until Flush, because a
// tabwriter.Writer writes each cell and its padding separately.
type Table struct {
	*tabwriter.Writer
	out *bufio.Writer
}

// NewTable returns a Table that writes to out. flags are those of package tabwriter.
func NewTable(out io.Writer, flags uint) *Table {
	buffered := bufio.NewWriterSize(out, 64<<10)
	return &Table{Writer: tabwriter.NewWriter(buffered, 0, 8, 2, ' ', flags), out: buffered}
}

// Flush writes the table.
func (t *Table) Flush() error {
	if err := t.Writer.Flush(); err != nil {
		return err
	}
	return t.out.Flush()
}
