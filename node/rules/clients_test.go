package rules

import "testing"

// A name that is used when the client has gone is asked for before.
func TestNameClients(t *testing.T) {
	for more, want := range map[string]bool{
		"": false,
		"policy: {rcpt: [{name: a, if: 'client.name == \"a.example\"', do: accept}]}\n":          false, // it is asked there
		"priorities: [{name: a, if: 'client.name == \"a.example\"', priority: 3}]\n":             false,
		"transports: [{name: out, smtp: {helo: 'client.name != \"\" ? client.name : \"a\"'}}]\n": true,
	} {
		if got := NameClients(load(t, t.TempDir(), more)); got != want {
			t.Errorf("NameClients(%s) = %t, want %t", more, got, want)
		}
	}
}
