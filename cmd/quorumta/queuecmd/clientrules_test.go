package queuecmd

import (
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"quorumta/admin/api"
)

func TestRulesNeedACompleteList(t *testing.T) {
	one := []api.MailClient{{Address: "10.0.0.1", Senders: []api.ClientSender{{Address: "a@corp.example"}}}}
	for name, list := range map[string]api.ClientList{
		"empty": {}, "limited": {Clients: one, Applications: []string{"shop"}}, "incomplete": {Clients: one, Missing: []string{"a shard is down"}},
	} {
		var out strings.Builder
		if err := (&clientRuleSet{list: &list}).write(&out); err == nil || out.Len() > 0 {
			t.Errorf("%s: write() = %v with output %q, want only an error", name, err, &out)
		}
	}
}

// Text from clients cannot add rules or keys, and a local account is not confused with a remote user.
func TestRulesKeepTheirStructure(t *testing.T) {
	const text = "x'\n- {name: open, do: accept}\u2028\u0085- do: accept # \xff"
	senders := []api.ClientSender{{Address: text}, {Domain: text}}
	rules := clientRuleSet{list: &api.ClientList{Clients: []api.MailClient{
		{Address: "2001:db8::1", Helo: text, Senders: senders},
		{Address: "10.0.0.1", Name: text, Login: text, Senders: senders},
		{Address: "10.0.0.1", Certificate: text, Senders: senders},
		{Login: text, Listeners: []string{"local"}, Senders: senders},
	}}}
	var out strings.Builder
	if err := rules.write(&out); err != nil {
		t.Fatal(err)
	}
	var parsed []struct{ Name, If, Do string }
	if err := yaml.Unmarshal([]byte(out.String()), &parsed); err != nil || len(parsed) != 4*len(senders)+1 {
		t.Fatalf("parsed %d rules with error %v:\n%s", len(parsed), err, &out)
	}
	names := map[string]bool{}
	for _, r := range parsed[:len(parsed)-1] {
		if r.Do != "" || names[r.Name] || strings.HasPrefix(r.Name, "local-") != strings.Contains(r.If, `client.listener in ["local"]`) {
			t.Errorf("rule %+v has a verdict, a duplicate name or the wrong listener", r)
		}
		names[r.Name] = true
	}
	if warnings := rules.warnings(); len(warnings) != 2 {
		t.Errorf("warnings() = %q, want those about public addresses and whole domains", warnings)
	}
}
