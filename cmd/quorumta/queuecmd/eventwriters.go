package queuecmd

import (
	"encoding/csv"
	"encoding/json"
	"errors"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"

	"quorumta/admin/api"
	"quorumta/internal/textfile"
)

// eventWriter writes events as table rows. The table is complete only after Close. A eventWriter is not safe for
// concurrent use.
type eventWriter interface {
	Write(*api.NumberedEvent) error
	Close() error
}

// newEventWriter returns a eventWriter for the format "parquet" or "csv". Any other format selects JSON lines.
func newEventWriter(format string, to io.Writer) eventWriter {
	switch format {
	case "parquet":
		return newParquetWriter(to)
	case "csv":
		w := &csvWriter{Writer: csv.NewWriter(to)}
		for _, c := range EventColumns {
			w.cells = append(w.cells, c.Name)
		}
		_ = w.Writer.Write(w.cells) // Close reports any write error
		return w
	}
	return jsonWriter{to}
}

// isNull reports whether a column value is empty or zero, and is therefore exported as null.
func isNull(value any) bool {
	switch v := value.(type) {
	case time.Time:
		return v.IsZero()
	case []string:
		return len(v) == 0
	}
	return value == "" || value == int64(0)
}

// jsonWriter writes one JSON object per line and omits null columns.
type jsonWriter struct{ to io.Writer }

// Write implements eventWriter.
func (w jsonWriter) Write(e *api.NumberedEvent) error {
	r := newEventRow(e)
	line := []byte{'{'}
	for _, c := range EventColumns {
		value := c.extract(r)
		if isNull(value) {
			continue
		}
		if t, ok := value.(time.Time); ok {
			value = formatTimestamp(t)
		}
		text, err := json.Marshal(value)
		if err != nil {
			return err
		}
		line = append(append(append(strconv.AppendQuote(line, c.Name), ':'), text...), ',')
	}
	_, err := w.to.Write(append(line[:len(line)-1], '}', '\n'))
	return err
}

// Close implements eventWriter.
func (jsonWriter) Close() error { return nil }

// formatTimestamp formats t in UTC with millisecond precision.
func formatTimestamp(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

// csvWriter writes CSV, escaping text that a spreadsheet would interpret as a formula.
type csvWriter struct {
	*csv.Writer
	cells []string
}

// Write implements eventWriter.
func (w *csvWriter) Write(e *api.NumberedEvent) error {
	r := newEventRow(e)
	for i, c := range EventColumns {
		value := c.extract(r)
		switch v := value.(type) {
		case string:
			w.cells[i] = textfile.EscapeCell(v)
		case int64:
			w.cells[i] = strconv.FormatInt(v, 10)
		case time.Time:
			w.cells[i] = formatTimestamp(v)
		case []string:
			w.cells[i] = textfile.EscapeCell(strings.Join(v, " "))
		}
		if isNull(value) {
			w.cells[i] = ""
		}
	}
	return w.Writer.Write(w.cells)
}

// Close implements eventWriter.
func (w *csvWriter) Close() error {
	w.Flush()
	return w.Error()
}

// rowsPerGroup is the size of a Parquet row group, which is buffered in memory.
const rowsPerGroup = 100_000

// parquetWriter writes Parquet. Its columns are sorted by name, as in the schema.
type parquetWriter struct {
	file    *parquet.GenericWriter[any]
	columns []*EventColumn
	values  parquet.Row
}

// newParquetWriter returns a writer for a Zstandard-compressed Parquet file with a schema built from EventColumns.
func newParquetWriter(to io.Writer) *parquetWriter {
	group := parquet.Group{}
	named := map[string]*EventColumn{}
	for i, c := range EventColumns {
		named[c.Name] = &EventColumns[i]
		group[c.Name] = map[ColumnType]parquet.Node{
			ColumnText: parquet.Optional(parquet.String()), ColumnNumber: parquet.Optional(parquet.Int(64)),
			ColumnTime: parquet.Optional(parquet.Timestamp(parquet.Millisecond)), ColumnList: parquet.List(parquet.String()),
		}[c.Type]
	}
	schema := parquet.NewSchema("event", group)
	w := &parquetWriter{file: parquet.NewGenericWriter[any](to, schema, parquet.Compression(&parquet.Zstd), parquet.MaxRowsPerRowGroup(rowsPerGroup))}
	for _, path := range schema.Columns() {
		w.columns = append(w.columns, named[path[0]])
	}
	return w
}

// Write implements eventWriter.
func (w *parquetWriter) Write(e *api.NumberedEvent) error {
	r := newEventRow(e)
	w.values = w.values[:0]
	for i, c := range w.columns {
		value := c.extract(r)
		if isNull(value) {
			w.values = append(w.values, parquet.NullValue().Level(0, 0, i))
			continue
		}
		switch v := value.(type) {
		case string:
			w.values = append(w.values, parquet.ByteArrayValue([]byte(v)).Level(0, 1, i))
		case int64:
			w.values = append(w.values, parquet.Int64Value(v).Level(0, 1, i))
		case time.Time:
			w.values = append(w.values, parquet.Int64Value(v.UnixMilli()).Level(0, 1, i))
		case []string:
			for n, text := range v {
				w.values = append(w.values, parquet.ByteArrayValue([]byte(text)).Level(min(n, 1), 1, i))
			}
		default:
			return errors.New("internal error: cannot write the Parquet column " + c.Name + " because its value has an unsupported type")
		}
	}
	_, err := w.file.WriteRows([]parquet.Row{w.values})
	return err
}

// Close implements eventWriter.
func (w *parquetWriter) Close() error { return w.file.Close() }
