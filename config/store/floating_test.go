package store

import (
	"encoding/json"
	"maps"
	"reflect"
	"testing"
)

// Older versions decode the metadata as a list of items, which must stay as they were.
func TestFloatingAddressesLeaveTheItemsIntact(t *testing.T) {
	type saved struct {
		Item    struct{ Name string }
		Content []byte
	}
	decode := func(metadata string) (all []saved) {
		if err := json.Unmarshal([]byte(metadata), &all); err != nil {
			t.Fatal(err)
		}
		return all
	}
	const items = `[{"item":{"name":"configuration"},"content":"YQ=="},{"item":{"name":"retention"},"content":"Yg=="}]`
	want := map[string]int{"10.0.0.10": 7}
	for before, seenByOlder := range map[string]string{items: items, "": "[{}]"} {
		if got, err := FloatingAddresses(before); got != nil || err != nil {
			t.Errorf("FloatingAddresses(%q) = %v, %v; want none", before, got, err)
		}
		if after, err := AddFloatingAddresses(before, nil); after != before || err != nil {
			t.Errorf("AddFloatingAddresses(%q, nil) = %q, %v; want no change", before, after, err)
		}
		after, err := AddFloatingAddresses(before, want)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := FloatingAddresses(after); !maps.Equal(got, want) || err != nil {
			t.Errorf("FloatingAddresses(%q) = %v, %v; want %v", after, got, err, want)
		}
		if !reflect.DeepEqual(decode(after), decode(seenByOlder)) {
			t.Errorf("the metadata is %s, want the items of %s", after, seenByOlder)
		}
	}
}
