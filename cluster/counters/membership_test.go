package counters

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestViewOrdersMembersWithOneHashEach(t *testing.T) {
	var members []Member
	for i := range 30 {
		members = append(members, Member{Name: fmt.Sprint("n", i)})
	}
	for bucket, got := range newMembership(members, len(members)).order {
		want := slices.SortedFunc(slices.Values(members), func(a, b Member) int {
			return strings.Compare(rendezvousHash(a.Name, bucket), rendezvousHash(b.Name, bucket))
		})
		if !slices.Equal(got, want) {
			t.Fatalf("bucket %d has the order %v, want %v", bucket, got, want)
		}
	}
	// Each hash allocates, so allocations measure the number of hashes. The margin covers newMembership's own.
	hashing := testing.AllocsPerRun(1, func() {
		for bucket := range numBuckets {
			for _, m := range members {
				rendezvousHash(m.Name, bucket)
			}
		}
	})
	if got := testing.AllocsPerRun(1, func() { newMembership(members, len(members)) }); got > 3*hashing {
		t.Errorf("newView makes %v allocations; one hash per member and bucket makes %v", got, hashing)
	}
}
