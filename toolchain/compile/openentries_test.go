package compile

import (
	"strings"
	"testing"

	"quorumta/config/strict"
	"quorumta/toolchain/relaycheck"
)

func TestOpenRelayCheckCoversApplications(t *testing.T) {
	const open = "is an open relay: application app lets any client"
	for _, c := range []struct{ entry, rules, listener, want string }{
		{entry: "clients: [trusted, 198.51.100.0/24], users: [ann]"},
		{entry: "clients: [0.0.0.0/0]", want: open},
		{entry: `clients: ["2000::/3"]`, want: open},
		{entry: "clients: [all]", want: open},
		{entry: "clients: [filed]", want: open},
		{entry: "clients: [0.0.0.0/1], senders: [corp.example]", want: "anyone can claim one of its senders"},
		{entry: "clients: [0.0.0.0/0], sandbox: {to: qa@corp.example}", want: "keeps nobody out"},
		{entry: "clients: [0.0.0.0/0]", listener: ", open_relay: true"},
		{entry: "clients: [0.0.0.0/0]", rules: `{name: r, if: 'client.login == ""', do: reject}`},
		{entry: "clients: [0.0.0.0/0]", rules: `{name: r, if: 'size(sender.local) != 17', do: reject}`, want: "may be an open relay: application app accepts"},
		{entry: "clients: [172.0.0.0/8]", want: "may be an open relay: application app admits the public addresses"},
		{entry: "clients: [172.16.0.1]", listener: ", proxy: all", want: "172.16.0.1 in a PROXY header"},
	} {
		f, rcpt := relayPolicy(t, c.rules, `":25"`, `":25"`+c.listener, "routers:", "applications: [{name: app, "+c.entry+"}]\nrouters:")
		got := strings.Join(OpenRelayWarnings(f, rcpt), "\n")
		if got == "" {
			got = describeDefects(relaycheck.NewAnalysis(f, newClientClassifier(f, rcpt)).LikelyErrors(&f.Listeners[0]))
		}
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
		if reason := NoMailReason(f); reason != "" {
			t.Errorf("%+v: NoMailReason() = %q, want none", c, reason)
		}
	}
}

func TestApplicationThatTrustsALoadBalancer(t *testing.T) {
	for clients, want := range map[string]bool{"192.168.0.0/16": true, "192.168.1.0/24": false} {
		f, _ := relayPolicy(t, "", "all: [0.0.0.0/0]", "balancers: [192.168.0.5]", "routers:", "applications: [{name: app, clients: ["+clients+"]}]\nrouters:")
		if got := strings.Join(strict.Lines(f.Warnings()), "\n"); strings.Contains(got, "application app overlap") != want {
			t.Errorf("%s: Warnings() = %q", clients, got)
		}
	}
}

func TestChangedNetworkAffectsItsApplications(t *testing.T) {
	const entries = "applications: [{name: a, clients: [one]}, {name: b, clients: [nets.one]}, {name: c, clients: [two]}]\n"
	_, affected, err := ChangedSettings([]byte(entries+"nets: {one: [10.0.0.1]}"), []byte(entries+"nets: {one: [10.0.0.2]}"))
	if got := strings.Join(SettingLocations(affected), " "); err != nil || got != "applications[a].clients applications[b].clients" {
		t.Errorf("affected = %q, %v; want the clients of a and b", got, err)
	}
}
