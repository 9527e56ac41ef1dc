package dns

import (
	"fmt"
	"net/netip"
	"testing"
)

func TestEffectiveAddrs(t *testing.T) {
	for addr, want := range map[string]string{
		"192.0.2.1":         "[192.0.2.1] false",
		"::ffff:192.0.2.1":  "[192.0.2.1] false",
		"::ffff:0.0.0.0":    "[0.0.0.0] true",
		"2001:db8::1":       "[2001:db8::1] false",
		"fe80::1%eth0":      "[fe80::1] false",
		"64:ff9b::a00:1":    "[64:ff9b::a00:1 10.0.0.1] false",
		"64:ff9b:1::7f00:1": "[64:ff9b:1::7f00:1 127.0.0.1] false",
		"64:ff9b::":         "[64:ff9b:: 0.0.0.0] true",
		"2002:a00:1::1":     "[2002:a00:1::1 10.0.0.1] false",
		"::10.0.0.1":        "[::a00:1 10.0.0.1] false",
		"::ffff:0:10.0.0.1": "[::ffff:0:a00:1 10.0.0.1] false",
		"::1":               "[::1] false",
		"::":                "[::] true",
		"0.0.0.0":           "[0.0.0.0] true",
		"224.0.0.1":         "[224.0.0.1] true",
		"ff02::1":           "[ff02::1] true",
		"255.255.255.255":   "[255.255.255.255] true",
	} {
		a := netip.MustParseAddr(addr)
		if got := fmt.Sprint(EffectiveAddrs(a), IsNonHostAddr(a)); got != want {
			t.Errorf("%s: got %s, want %s", addr, got, want)
		}
	}
}
