package compile

import (
	"slices"
	"strings"
	"testing"
)

const diffBase = `nets: {inside: [192.0.2.0/24]}
lookups: [{name: people, ldap: {servers: ["ldaps://u:hush1@ldap.example"]}}]
policy:
  rcpt:
    - {name: junk, if: 'sender.local.matches("^(casino|pills)")', do: reject, reply: "550 the sender (hidden) is unknown"}
    - {name: code, if: 'vars.code == "hush2"', do: accept}
    - {name: token, if: 'header["X-Token"].matches("^hush3$")', do: accept}
transports:
  - {name: smart, smtp: {auth: {user: u, password: hush4}, source: "client.ip in nets.inside ? '' : ''"}}
  - {name: run, pipe: {command: /bin/filter hush5}}
  - {name: hook, http: {url: "https://hook.example?hush6"}}
alerts:
  channels: [{name: chat, webhook: {url: "https://hush7.example/"}}]
  heartbeat: {url: "https://ping.example/hush8"}
`

// Every change is visible in a diff, and no secret is.
func TestDiffShowsEveryChange(t *testing.T) {
	for _, x := range [][3]string{
		{"casino|pills", "casino|billing", "casino|billing"}, {"hush1", "hush9", redactedAndChanged}, {"hush2", "hush9", redactedAndChanged},
		{"hush3", "hush9", redactedAndChanged}, {"hush4", "hush9", redactedAndChanged},
		{"hush5", "hush9", redactedAndChanged}, {"hush6", "hush9", redactedAndChanged},
		{"hush7", "hush9", redactedAndChanged}, {"hush8", "hush9", redactedAndChanged},
	} {
		diff, err := Diff("a", "b", []byte(diffBase), []byte(strings.Replace(diffBase, x[0], x[1], 1)))
		if err != nil || strings.Count(diff, x[2]) != 1 || strings.Contains(diff, "hush") {
			t.Errorf("Diff() after changing %s returned error %v, want %s once and no secret:\n%s", x[0], err, x[2], diff)
		}
	}
	if diff, err := Diff("a", "b", []byte(diffBase), []byte("# a comment\n"+diffBase)); diff != "" || err != nil {
		t.Errorf("Diff() of equal settings = %q, %v; want nothing", diff, err)
	}
}

// Redacted finds every value that Redact has changed.
func TestRedactedFindsConcealedValues(t *testing.T) {
	displayed, err := Redact([]byte(diffBase))
	if err != nil {
		t.Fatal(err)
	}
	changed, _, _ := ChangedSettings([]byte(diffBase), displayed)
	if got, err := RedactedLocations(displayed); err != nil || len(got) < 7 || !slices.Equal(got, SettingLocations(changed)) {
		t.Errorf("Redacted() = %v, %v; want %v", got, err, SettingLocations(changed))
	}
	if got, err := RedactedLocations([]byte(diffBase)); len(got) > 0 || err != nil {
		t.Errorf("Redacted() of the original = %v, %v; want nothing", got, err)
	}
}

func TestChangesNamesSettings(t *testing.T) {
	for _, x := range [][4]string{
		{diffBase, strings.Replace(diffBase, "192.0.2.0", "198.51.100.0", 1), "nets.inside", "transports[smart].smtp.source"},
		{"routers: [{name: a}, {name: b}]", "routers: [{name: b}, {name: a}]", "routers (order)", ""},
		{"routers: [{name: a, tls: try}]", "routers: [{name: b, mx: {}}, {tls: try, name: a}]", "routers[b].name routers[b].mx", ""},
		{"view: {listen: a}", "web: {listen: a}", "", ""},
	} {
		changed, affected, err := ChangedSettings([]byte(x[0]), []byte(x[1]))
		if got := [2]string{strings.Join(SettingLocations(changed), " "), strings.Join(SettingLocations(affected), " ")}; err != nil ||
			got != [2]string(x[2:]) {
			t.Errorf("Changes() to %s = %q, %v; want %q", x[1], got, err, x[2:])
		}
	}
}
