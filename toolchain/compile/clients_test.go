package compile

import "testing"

// TestClientNameIsResolvedIfNeededAfterSession checks which uses of client.name require an early lookup.
func TestClientNameIsResolvedIfNeededAfterSession(t *testing.T) {
	for more, want := range map[string]bool{
		"": false,
		"policy: {rcpt: [{name: a, if: 'client.name == \"a.example\"', do: accept}]}\n":          false, // resolved on demand during the session
		"priorities: [{name: a, if: 'client.name == \"a.example\"', priority: 3}]\n":             false,
		"transports: [{name: out, smtp: {helo: 'client.name != \"\" ? client.name : \"a\"'}}]\n": true,
	} {
		if got := UsesClientName(load(t, t.TempDir(), more)); got != want {
			t.Errorf("UsesClientName(%s) = %t, want %t", more, got, want)
		}
	}
}
