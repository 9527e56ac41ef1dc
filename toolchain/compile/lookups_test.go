package compile

import (
	"database/sql"
	"path/filepath"
	"testing"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/config"
)

// TestRejectedReloadClosesOnlyNewTables checks that tables that were already open stay usable.
func TestRejectedReloadClosesOnlyNewTables(t *testing.T) {
	path := filepath.Join(t.TempDir(), "people.db")
	db, err := sql.Open("sqlite", path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := db.Exec("create table alias (address text, goto text); insert into alias values ('a', 'b'), ('c', 'b')"); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	people := func(name string) config.Lookup {
		l := config.Lookup{
			Name: name, Connections: 1, SQL: &config.SQLLookup{
				Driver: "sqlite", DSN: path, Query: "select goto from alias where address = ?", Args: []string{"key"},
			},
		}
		l.Timeout = 5e9
		return l
	}
	responses := func(table *Table, key string) bool { // use a new key each time, because results are cached
		values, _, err := table.Items.Find(t.Context(), key)
		return err == nil && len(values) == 1 && values[0] == "b"
	}
	d, err := NewTableCache(noop.NewMeterProvider().Meter(""))
	if err != nil {
		t.Fatal(err)
	}
	first, err := d.Open(&config.File{Lookups: []config.Lookup{people("one")}})
	if err != nil {
		t.Fatal(err)
	}
	first.Activate()
	first.Discard() // no effect after Activate
	refused, err := d.Open(&config.File{Lookups: []config.Lookup{people("one"), people("two")}})
	if err != nil {
		t.Fatal(err)
	}
	one, two := refused.Tables["one"], refused.Tables["two"]
	if one != first.Tables["one"] || !responses(two, "a") {
		t.Error("the existing table was not reused, or the new one was not opened")
	}
	refused.Discard()
	if old, new := responses(one, "c"), responses(two, "c"); !old || new {
		t.Errorf("after Drop the old table works: %t, the new one: %t; want true, false", old, new)
	}
}
