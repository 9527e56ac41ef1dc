package testenv

import (
	"net/netip"
	"testing"
)

// 200 purely random ports would almost certainly include a duplicate.
func TestAddressesAreUnique(t *testing.T) {
	allocated := map[netip.AddrPort]bool{}
	for range 200 {
		at := ReserveAddress(t)
		if allocated[at] {
			t.Fatalf("Address() returned %s twice", at)
		}
		allocated[at] = true
		packets, listener, err := ListenUDPAndTCP(at.String())
		if err != nil {
			t.Fatal(err)
		}
		if isUnused(at) {
			t.Errorf("isUnused(%s) = true while it has a listener", at)
		}
		_, _ = packets.Close(), listener.Close()
	}
}
