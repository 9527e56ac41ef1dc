package api

import (
	"encoding/json"
	"strings"
	"testing"
	"time"
)

func TestAddressLoss(t *testing.T) {
	const address = "10.0.0.10"
	node := func(name string, a NodeAddress) Node {
		a.Address = address
		return Node{Name: name, Alive: true, Configuration: &Configuration{}, FloatingAddresses: []NodeAddress{a}}
	}
	for name, c := range map[string]struct {
		other Node
		want  string
	}{
		"standby":        {node("n2", NodeAddress{State: AddressReady, CheckedMS: 500}), ""},
		"earlier check":  {node("n2", NodeAddress{State: AddressReady, CheckedMS: 1500}), "n2: keepalived has not checked"},
		"faulty":         {node("n2", NodeAddress{State: AddressFaulty, Obstacle: "stopped"}), "n2: stopped"},
		"no file":        {node("n2", NodeAddress{State: AddressNoFile, Obstacle: "not set up"}), "n2: not set up"},
		"own file":       {node("n2", NodeAddress{State: AddressCustom}), ""},
		"another subnet": {node("n2", NodeAddress{State: AddressExcluded}), ""},
		"down":           {Node{Name: "n2"}, ""},
		"witness":        {Node{Name: "n2", Alive: true, Witness: true}, ""},
		"cannot report":  {Node{Name: "n2", Alive: true, Configuration: &Configuration{}}, ""},
		"no response":    {Node{Name: "n2", Alive: true}, "n2: it has not reported"},
		"just joined":    {Node{Name: "n2", Alive: true, Configuration: &Configuration{}, FloatingAddresses: []NodeAddress{}}, "n2: it has not reported"},
	} {
		sent := Status{Nodes: []Node{node("n1", NodeAddress{State: AddressReady, Holds: true}), c.other}}
		sent.FillFloatingAddresses()
		text, err := json.Marshal(sent)
		if err != nil {
			t.Fatal(err)
		}
		var s Status
		if err := json.Unmarshal(text, &s); err != nil {
			t.Fatal(err)
		}
		if got := s.AddressLoss("n1", time.Second); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
		if got := s.AddressLoss("n2", time.Second); got != "" {
			t.Errorf("%s: got %q for a node that does not hold the address", name, got)
		}
	}
}
