package config

import (
	"strings"
	"testing"
)

// TestAddressesAreNormalizedAndValidated covers wildcards, brackets, socket path lengths and port conflicts.
func TestAddressesAreNormalizedAndValidated(t *testing.T) {
	f, err := Load(writeConfig(t, strings.Replace(example, `address: ":25"`, `address: "*:25"`, 1)), "")
	if err != nil || f.Listeners[0].Address != ":25" {
		t.Errorf("Load() with *:25 returned error %v, want the address :25", err)
	}
	f, err = Load(writeConfig(t, strings.Replace(example, "mail1.corp.example:25", `"[mail1.corp.example]:587"`, 1)), "")
	if err != nil || f.Routers[0].Hosts[0][0] != "mail1.corp.example:587" || f.Routers[0].Hosts[1][1] != "[::1]:26" {
		t.Errorf("Load() with a bracketed host name returned error %v, want the brackets removed", err)
	}
	long := "/run/" + strings.Repeat("x", 103)
	for name, x := range map[string]struct{ old, text, want string }{
		"a long socket":    {"/run/quorumta/admin.sock", long, "11:17: socket path " + long + " is too long (108 bytes, maximum 107)"},
		"a long LMTP one":  {"/run/dovecot/lmtp", long, "108 bytes"},
		"one port twice":   {`address: ":25"`, `address: "10.0.0.1:7980"`, "16:26: 10.0.0.1:7980 is already used by admin.listen"},
		"one within all":   {`address: ":25"`, `address: ":9125"`, "16:26: :9125 is already used by admin.metrics (127.0.0.1:9125)"},
		"any port is free": {`address: ":25"`, `address: ":0"`, ""},
	} {
		_, err := Load(writeConfig(t, strings.Replace(example, x.old, x.text, 1)), "")
		if x.want == "" && err != nil || x.want != "" && (err == nil || !strings.Contains(err.Error(), x.want)) {
			t.Errorf("%s: Load() = %v, want error text %q", name, err, x.want)
		}
	}
}
