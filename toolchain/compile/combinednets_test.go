package compile

import (
	"net/netip"
	"os"
	"strings"
	"testing"

	"quorumta/config"
)

func TestNetworksIncludeOnlyPlainNetworks(t *testing.T) {
	const own = `own: {include: ["!guests", office]}`
	f := load(t, t.TempDir(), "nets: {office: [10.0.0.0/8], guests: [10.1.0.0/16], "+own+"}\n")
	if !f.Env().InNetwork(netip.MustParseAddr("10.2.0.1"), "own") || f.Env().InNetwork(netip.MustParseAddr("10.1.0.1"), "own") {
		t.Error("nets.own is not the office without its guests")
	}
	text, err := os.ReadFile(f.Path())
	if err != nil {
		t.Fatal(err)
	}
	for definition, want := range map[string]string{
		`own: {include: ["!gusts"]}`:           "unknown network gusts",
		"own: {include: [own]}":                "an include of its own",
		"own: {include: [office], file: nets}": "both include and file",
	} {
		if err := os.WriteFile(f.Path(), []byte(strings.Replace(string(text), own, definition, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := config.Load(f.Path(), ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want one with %q", definition, err, want)
		}
	}
}
