package policy

import (
	"net/netip"
	"testing"
)

func TestCombinedNetworkFollowsItsParts(t *testing.T) {
	nets := func(text string) []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix(text)} }
	e, err := New(Names{
		Nets:     map[string][]netip.Prefix{"all": {}, "host": nets("10.1.0.1/32"), "guests": nets("10.1.0.0/16"), "file": nil},
		Includes: map[string][]string{"all": {"host", "!guests", "file"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, content := range []string{"10.0.0.0/8", "10.0.0.0/15"} {
		e.Bind(map[string]NetSet{"file": newStaticNetSet(nets(content))}, nil, nil)
		for addr, want := range map[string]bool{"10.1.0.1": true, "10.1.0.2": false, "10.0.0.1": true, "10.2.0.1": content == "10.0.0.0/8"} {
			if got := e.InNetwork(netip.MustParseAddr(addr), "all"); got != want {
				t.Errorf("with %s in the file, In(%s) = %t, want %t", content, addr, got, want)
			}
		}
	}
}
