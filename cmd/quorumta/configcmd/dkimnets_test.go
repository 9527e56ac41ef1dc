package configcmd

import (
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/value"
)

func TestNewKeyCoversRelayingClientsOrWarns(t *testing.T) {
	for _, c := range []struct {
		condition, do, nets string
		warns               bool
	}{
		{"client.ip in nets.trusted", "accept", "trusted", false},
		{"!(client.ip in nets.mynetworks) && !(rcpt.domain in lists.ours)", "reject", "mynetworks", false},
		{"client.ip in nets.relay_from_hosts", "accept", "relay_from_hosts", false},
		{"client.ip in nets.mynetworks2", "accept", "", true},
		{`!(client.ip in nets.machine || lookups.clients.find(client.ip) == "RELAY")`, "reject", "machine", true},
	} {
		var f config.File
		f.Policy.RCPT = []value.Rule{{If: c.condition, Action: c.do}}
		if nets, warning := strings.Join(relayingNets(&f), " "), unsignedWarning(&f, "new"); nets != c.nets || (warning != "") != c.warns {
			t.Errorf("%s: networks %q and warning %q; want %q and %t", c.condition, nets, warning, c.nets, c.warns)
		}
	}
}

func TestNewKeyCoversAllPartsOfMyNetworks(t *testing.T) {
	f := config.File{Nets: map[string]*config.NetworkSet{"all_mynetworks": {Include: []string{"!mynetworks", "mynetworks2"}}}}
	f.Policy.RCPT = []value.Rule{{If: "!(client.ip in nets.mynetworks) && client.ip in nets.mynetworks2", Action: "accept"}}
	if nets, warning := strings.Join(relayingNets(&f), " "), unsignedWarning(&f, "new"); nets != "all_mynetworks" || warning != "" {
		t.Errorf("networks %q and warning %q; want all_mynetworks and no warning", nets, warning)
	}
}
