package testenv

import (
	"net/netip"
	"testing"
)

// Two hundred ports drawn by chance would have a pair among them.
func TestAnAddressIsGivenOnce(t *testing.T) {
	given := map[netip.AddrPort]bool{}
	for range 200 {
		at := Address(t)
		if given[at] {
			t.Fatalf("%s is given twice", at)
		}
		given[at] = true
		packets, listener, err := BothPorts(at.String())
		if err != nil {
			t.Fatal(err)
		}
		if isUnused(at) {
			t.Errorf("%s counts as free while somebody listens", at)
		}
		_, _ = packets.Close(), listener.Close()
	}
}
