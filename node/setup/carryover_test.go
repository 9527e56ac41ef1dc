package setup

import (
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/cluster/control"
	"quorumta/internal/formatversion"
)

// restoreAll stores the items that nextItem returns until the marker is stored, and returns the names and
// labels of the map's items.
func restoreAll(t *testing.T, m control.Map, all []savedItem) (stored []string) {
	t.Helper()
	for index := uint64(100); m.NewestItem(carryoverDoneItem).Number == 0; index++ {
		x, content, before, retain := nextItem(m, all)
		events, err := m.StoreItem(x, content, before, retain, time.Unix(1_800_000_000, 0))
		if err == nil {
			m, err = m.Apply(index, control.Change{Base: m.Version, Events: events})
		}
		if err != nil || index > 200 {
			t.Fatalf("storing %s failed or does not terminate: %v", x.Name, err)
		}
	}
	for _, x := range m.Items {
		stored = append(stored, x.Name+x.Label)
	}
	return stored
}

func TestItemsAreRestoredInOrder(t *testing.T) {
	first := control.Map{Version: 1, FormatVersion: formatversion.Released, Members: []control.Member{{Name: "n1"}}}
	held := map[uint64][]byte{}
	for i, text := range []string{"configuration 1", "acme/account a", "configuration 2", "configuration 3"} {
		name, label, _ := strings.Cut(text, " ")
		events, err := first.StoreItem(control.Item{Name: name, Label: label}, []byte(text), first.NewestItem(name).Number, 10, time.Unix(1_700_000_000, 0))
		if err == nil {
			first, err = first.Apply(uint64(i+10), control.Change{Base: first.Version, Events: events})
		}
		if err != nil {
			t.Fatal(err)
		}
		held[uint64(i+10)] = []byte(text)
	}
	var all []savedItem
	for _, x := range first.Items {
		all = append(all, savedItem{x, held[x.Number]})
	}
	want := []string{"configuration1", "acme/accounta", "configuration2", "configuration3", carryoverDoneItem}
	fresh := control.Map{Version: 1, FormatVersion: formatversion.Released, Members: []control.Member{{Name: "n1"}}}
	if got := restoreAll(t, fresh, all); !slices.Equal(got, want) {
		t.Errorf("restored items = %v, want %v", got, want)
	}
	// The leader died after the first item. In the last case, a configuration has been pushed since.
	half := fresh
	half.Items = slices.Clone(first.Items[:1])
	if got := restoreAll(t, half, all); !slices.Equal(got, want) {
		t.Errorf("items after resuming = %v, want %v", got, want)
	}
	half.Items = []control.Item{{Name: "configuration", Label: "new", Number: 7, Hash: []byte("x")}}
	if got := restoreAll(t, half, all); !slices.Equal(got, []string{"configurationnew", "acme/accounta", carryoverDoneItem}) {
		t.Errorf("items = %v, want the newer configuration kept", got)
	}
}

func TestReservationIsNotCarriedOver(t *testing.T) {
	m := control.Map{Items: []control.Item{{Name: "configuration"}, {Name: control.ReservationItem, Label: control.Reservation{Node: "n1"}.Label()}}}
	text, err := EncodeItems(m, func(control.Item) ([]byte, error) { return nil, nil })
	if err != nil {
		t.Fatal(err)
	}
	if names, err := CountItems(text); err != nil || len(names) != 1 || names["configuration"] != 1 {
		t.Errorf("the saved items are %v (%v), want only the configuration", names, err)
	}
}
