package config

import (
	"strings"
	"testing"
)

// TestIgnoredTargetNetworkDoesNotWarn checks that a network used only in ignore_target_hosts may overlap the
// load balancers.
func TestIgnoredTargetNetworkDoesNotWarn(t *testing.T) {
	for condition, warned := range map[string]bool{"nets.trusted": false, "nets.private": true} {
		text := strings.NewReplacer(
			", proxy: balancers", "", "nets:  {", "nets:  {private: [10.0.0.0/8], ",
			"mx: {}", "mx: {}, ignore_target_hosts: [private]", "client.ip in nets.trusted", "client.ip in "+condition,
		).Replace(example)
		f, err := Load(writeConfig(t, text), "")
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(f.Warnings(), "\n"); strings.Contains(got, "nets.private") != warned {
			t.Errorf("with %s accepted, Warnings() = %q; want a warning about nets.private: %t", condition, got, warned)
		}
	}
}
