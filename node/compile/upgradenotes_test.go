package compile

import (
	"strings"
	"testing"

	"quorumta/node/relaycheck"
)

func TestUpgradeNotesNameOnlyWhatChanges(t *testing.T) {
	const (
		explicit = "keep: {failed: 0s}\nretry_limits: {per_message: false}\noutage_wait: 0s\nnext_hop_check: {interval: 0s}\n"
		out      = explicit + "routers: [{name: out, mx: {}}]\n"
		private  = explicit + "transports: [{name: smtp, smtp: {tls: {ca: x}}}]\n"
		signing  = `selector: '"s"', key: '"k/" + from.domain'}]`
	)
	for text, want := range map[string]string{
		out:                              "",
		"routers: [{name: out, mx: {}}]": "keep.failed is unset",
		explicit + "routers: [{name: a, redirect: {files: [table]}}]":                                  "router a applies alias keys without a domain (info)",
		explicit + "routers: [{name: a, redirect: {lookups: [db]}}]":                                   "router a applies alias keys",
		explicit + "routers: [{name: a, redirect: {files: [full]}}]":                                   "",
		explicit + `routers: [{name: a, if: rcpt.domain == "a.example", redirect: {files: [table]}}]`:  "",
		private + "routers: [{name: a, hosts: [a.example]}]":                                           "router a requires a valid certificate",
		private + "routers: [{name: a, hosts: [a.example/mx]}, {name: b, mx: {}}]":                     "",
		out + "dkim: [{name: d, " + signing:                                                            "DKIM rule d",
		out + `dkim: [{name: d, if: client.login != "", ` + signing:                                    "",
		out + `policy: {rcpt: [{name: r, if: 'client.helo.endsWith(".a")', do: reject}]}`:              "client.helo in policy.rcpt[0].if",
		out + `policy: {rcpt: [{name: r, if: 'client.helo.lowerAscii().endsWith(".a")', do: reject}]}`: "",
		out + `policy: {rcpt: [{name: r, if: 'client.helo == "A"', do: reject}]}`:                      "",
		out + `listeners: [{name: l, address: ":25"}]`:                                                 "listener l removes Bcc",
		out + `listeners: [{name: l, address: ":25", submission: {headers_remove: []}}]`:               "",
	} {
		got := strings.Join(UpgradeNotes(loadWithTables(t, text+"\n")), "\n")
		if !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("%s\ngot %q, want %q", text, got, want)
		}
	}
}

// An upgrade must not mistake such an opening for a new one, which would keep the node from starting.
func TestOpeningByCapitalizedHeloIsUnknownToOlderChecks(t *testing.T) {
	for name, wasOpen := range map[string]bool{"NPI": false, "npi": true} {
		f, rcpt := relayPolicy(t, acceptIf(`client.helo.startsWith("`+name+`")`))
		older := relaycheck.OlderWarnings(f, newClientClassifier(f, rcpt), &f.Listeners[0])[relaycheck.VersionPatterns]
		if len(OpenRelayWarnings(f, rcpt)) != 1 || (older != "") != wasOpen {
			t.Errorf("%s: Open() = %q, and the older check finds %q", name, OpenRelayWarnings(f, rcpt), older)
		}
	}
}
