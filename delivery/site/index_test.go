package site

import (
	"fmt"
	"slices"
	"testing"

	"quorumta/delivery/route"
)

func TestDestinationsAreFoundByKeyAndCurrentHosts(t *testing.T) {
	set := New(Options{})
	add := func(key string, names ...string) {
		target := route.Target{Key: key}
		for _, name := range names {
			target.Hosts = append(target.Hosts, route.Host{Name: name})
		}
		set.Site(target, Origin{})
	}
	add("A", "Old.example", "backup.example")
	add("A", "backup.example", "New.example")
	add("b", "b.example", "backup.example")
	add("maildir")
	for name, want := range map[string][]string{
		"a": {"A"}, "new.example": {"A"}, "old.example": nil, "backup.example": {"A", "b"}, "maildir": {"maildir"},
	} {
		var got []string
		for _, s := range set.Matching(map[string]bool{name: true, "unknown.example": true}) {
			got = append(got, s.Key())
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("Matching(%s) = %v, want %v", name, got, want)
		}
	}
	for i := range 3 * maxSites {
		add(fmt.Sprint("site", i), fmt.Sprint("mx", i))
	}
	if len(set.byName) > 2*len(set.sites)+3 {
		t.Errorf("the index has %d names for %d destinations, want none of evicted ones", len(set.byName), len(set.sites))
	}
}
