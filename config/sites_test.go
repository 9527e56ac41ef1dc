package config

import (
	"strings"
	"testing"
)

func TestSitesAreChecked(t *testing.T) {
	good := example + `
pools:
  - {name: spare, addresses: [{name: a, source: [192.0.2.1]}]}
sites:
  - {name: big, if: '"mx.big.example" in site.hosts', connections: 10, per_node: 5, messages_per_minute: 100, messages_per_connection: 20}
  - {name: others, recipients_per_minute: 1000, recipients_per_message: 50, messages_per_hour: 5000}
  - {name: answers, replies: [{match: "^421 .*your address", do: pool, pool: spare, for: 1h}]}
  - {name: outgoing, if: 'site.address == "192.0.2.1"', per: address, messages_per_hour: 5000}
`
	f, err := Load(writeConfig(t, good), "")
	if err != nil {
		t.Fatal(err)
	}
	if len(f.Sites) != 4 || f.Sites[0].PerNode != 5 || f.Sites[1].RecipientsPerMessage != 50 {
		t.Errorf("Sites = %+v, want the 4 configured rules", f.Sites)
	}
	for bad, want := range map[string]string{
		"{name: a, connections: -1}":                                          "this limit must be at least 1",
		"{name: a, connections: 2, per_node: 3}":                              "\"per_node\" cannot exceed \"connections\"",
		"{name: a, if: 'sender.domain == \"x\"'}":                             "sender",
		"{name: a, per: host}":                                                "expected one of: site, address",
		"{name: a, conections: 2}":                                            "connections",
		"{if: 'router == \"x\"', connections: 2}":                             "name",
		"{name: a}\n  - {name: a}":                                            "a",
		"{name: a, replies: [{match: x, do: pool, pool: none, for: 1h}]}":     `to name an entry in "pools"`,
		"{name: a, replies: [{match: x, do: pool, for: 1h}]}":                 `to name an entry in "pools"`,
		"{name: a, replies: [{match: x, do: suspend, pool: spare, for: 1h}]}": `other actions must not set "pool"`,
		"{name: a, if: 'site.key', connections: 2}":                           "a boolean is required",
	} {
		_, err := Load(writeConfig(t, example+"\nsites:\n  - "+bad+"\n"), "")
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Load() with %s = %v, want an error containing %q", bad, err, want)
		}
	}
}

func TestKnownSitesAndWarmUpAreChecked(t *testing.T) {
	pool := func(first, second string) string {
		return "pools: [{name: p, addresses: [{name: a, source: [192.0.2.1]" + first + "}, {name: b, source: [192.0.2.2]" + second + "}]}]"
	}
	for text, want := range map[string]string{
		"known_sites: {use: general, replies: [{name: rate, do: wait}]}": "",
		"known_sites: {use: off}":                          "use all, general or none",
		"known_sites: {replies: [{name: rat, off: true}]}": "unknown reply rule rat",
		pool("", ", warm_up: {}"):                          "",
		pool("", ", warm_up: {growth: 1}"):                 "\"growth\" must be greater than 1",
		pool("", ", warm_up: {until: 50}"):                 "less than \"until\"",
		pool(", warm_up: {}", ", warm_up: {}"):             "every address in the pool has warm_up set",
	} {
		if _, err := Load(writeConfig(t, example+"\n"+text+"\n"), ""); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("Load() with %s = %v, want error text %q", text, err, want)
		}
	}
}
