package node

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/config/value"
)

// lookupLocalhost resolves only addresses and localhost, which a machine without /etc/hosts may not know.
func lookupLocalhost(_ context.Context, _, host string) ([]netip.Addr, error) {
	if host == "localhost" {
		host = "127.0.0.1"
	}
	address, err := netip.ParseAddr(host)
	return []netip.Addr{address}, err
}

// TestListenAddressMismatchWarns checks that wildcard addresses and equivalent names do not count as a
// mismatch.
func TestListenAddressMismatchWarns(t *testing.T) {
	for _, x := range []struct {
		listen, advertised string
		differ             bool
	}{
		{"10.0.0.1:7900", "10.0.0.1:7900", false},
		{"0.0.0.0:7900", "10.0.0.1:7900", false},
		{"[::]:7900", "n1.corp.example:7900", false},
		{":7900", "10.0.0.1:7900", false},
		{"127.0.0.1:7900", "localhost:7900", false},
		{"[::ffff:10.0.0.1]:7900", "10.0.0.1:7900", false},
		{"10.0.0.1:7900", "unknown.example:7900", false},
		{"10.0.0.1:7900", "10.0.0.9:7900", true},
		{":7900", "10.0.0.1:7901", true},
		{"10.0.0.1:7900", "localhost:7900", true},
	} {
		f := &config.File{Node: "n1", Cluster: value.Cluster{Listen: x.listen, Members: map[string]string{"n1": x.advertised, "n2": "10.0.0.2:7900"}}}
		output := strings.Join(strict.Lines(listenAddressWarnings(f, lookupLocalhost)), "")
		if x.differ != (output != "") || x.differ && !(strings.Contains(output, x.listen) && strings.Contains(output, x.advertised)) {
			t.Errorf("warnings for listen %s and member address %s = %q, want a warning: %t", x.listen, x.advertised, output, x.differ)
		}
	}
}
