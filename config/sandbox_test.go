package config

import (
	"strings"
	"testing"
)

func TestApplicationRoutingIsValidated(t *testing.T) {
	const routers = "routers: [{name: archive, copy: '\"a@corp.example\"'}, {name: rest, mx: {}}, {name: ses, hosts: [ses.example]}]\n"
	for keys, want := range map[string]string{
		"router: ses": "",
		"sandbox: {}": "",
		"sandbox: {to: qa@corp.example, except: [Corp.Example, bücher.example]}": "",
		"router: sess":      "unknown router sess",
		"router: archive":   "only makes copies",
		"sandbox: {to: qa}": "not a valid mail address",
		"sandbox: {except: [qa@corp.example, .corp.example]}": "",
		`sandbox: {except: ["qa*@corp.example"]}`:             "not a valid domain",
	} {
		found := loadFaults(t, minimal+routers+"applications: [{name: a, "+keys+"}]\n")
		if (want == "") != (len(found) == 0) || (want != "" && !strings.Contains(found.Error(), want)) {
			t.Errorf("%s: got the errors %v, want %q", keys, found, want)
		}
	}
}
