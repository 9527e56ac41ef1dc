package lockdown

import (
	"fmt"
	"slices"
	"testing"

	"quorumta/admin/api"
)

func TestNetworksKeepTheirComments(t *testing.T) {
	const file = "# Printers\n# (Jörg)\n10.1.0.0/24\n10.2.0.0/24 # lobby\n10.3\tOK\n\n10.4.0.1\n!10.5.0.0/16\n[2001:db8::]/32 # lab\n"
	const config = "hosts: [10.9.9.9] # secret\nnets:\n  trusted:\n    # payroll\n    - 10.1.0.5\n  other: [\"::1\", 10.2.0.0/16] # two\ndns: 10.8.8.8\n"
	for _, c := range []struct {
		found []api.TrustedNetwork
		want  []string
	}{
		{findNetworks(file, networkInKey), []string{"10.1.0.0/24 Printers (Jörg)", "10.2.0.0/24 lobby", "10.3.0.0/16 Printers (Jörg)", "10.4.0.1/32 ", "2001:db8::/32 lab"}},
		{findNetworks(netsSection.FindString(config), networksInLine), []string{"10.1.0.5/32 payroll", "::1/128 two", "10.2.0.0/16 two"}},
	} {
		var got []string
		for _, n := range c.found {
			got = append(got, fmt.Sprint(n.Network, " ", n.Comment))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("networks = %q, want %q", got, c.want)
		}
	}
}
