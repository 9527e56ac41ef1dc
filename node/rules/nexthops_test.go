package rules

import (
	"strings"
	"testing"
)

func TestImpossibleNextHopIsReported(t *testing.T) {
	f := loaded(t, t.TempDir(), map[string]string{
		"quorumta.yaml": strings.Replace(withTables, "mx: {}", `hosts: ["${lookups.virtual.find(rcpt)}"]`, 1),
		"nets":          "192.0.2.0/24\n", "list": "a.example\n", "shapes": "/a/ b\n", "x": "",
		"virtual": "a.example [192.0.2.1]:2525\nb.example [192.0.2.1] 2525\nc.example error:5.1.1 Closed in 2020\n",
	})
	if got := TableWarnings(f); len(got) != 1 || !strings.Contains(got[0], "virtual:2") || !strings.Contains(got[0], "a number is not a host") {
		t.Errorf("TableWarnings() = %q, want one warning about the number on line 2", got)
	}
}
