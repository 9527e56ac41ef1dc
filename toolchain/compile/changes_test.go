package compile

import (
	"testing"
	"time"

	"go.opentelemetry.io/otel/metric/noop"
)

// TestChangingDetectsStaleTables checks that a changed file is noticed before it is reloaded, unless it has
// been rejected.
func TestChangingDetectsStaleTables(t *testing.T) {
	dir := t.TempDir()
	f := loaded(t, dir, map[string]string{"quorumta.yaml": withTables, "x": "x", "nets": "", "list": "", "virtual": "ann@corp.example old\n", "shapes": ""})
	d, err := NewTableCache(noop.NewMeterProvider().Meter(""))
	if err != nil {
		t.Fatal(err)
	}
	o, err := d.Open(f)
	if err != nil {
		t.Fatal(err)
	}
	o.Activate()
	changing := func() bool {
		d.changes = tableChanges{}
		return d.MayHaveChangedSince(time.Now())
	}
	if changing() {
		t.Error("Changing() = true without a change")
	}
	loaded(t, dir, map[string]string{"virtual": "ann@corp.example old\nnew@corp.example box\n"})
	if !changing() {
		t.Error("Changing() = false after the file changed")
	}
	d.changes = tableChanges{}
	d.changes.rejected.Store("lookups.virtual", true)
	if d.MayHaveChangedSince(time.Now()) {
		t.Error("Changing() = true for a rejected file")
	}
}
