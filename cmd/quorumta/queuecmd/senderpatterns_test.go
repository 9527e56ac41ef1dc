package queuecmd

import (
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/policy"
)

// marks reports whether the rules for a client mark the mail that f describes.
func marks(t *testing.T, client api.MailClient, f *policy.Input) bool {
	t.Helper()
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	env.BindHostnames(nodeNames{})
	rules := clientRuleSet{list: &api.ClientList{Clients: []api.MailClient{client}, Hostnames: []string{"mx1.corp.example"}}}
	for _, text := range rules.trafficByIdentity()[0].conditions() {
		condition, err := env.Condition(text)
		if err != nil {
			t.Fatal(err)
		}
		matches, err := condition.Eval(f)
		if err != nil {
			t.Fatal(err)
		}
		if matches {
			return true
		}
	}
	return false
}

func TestRulesAllowTheNextGeneratedSender(t *testing.T) {
	for _, x := range []struct{ past, next, foreign string }{
		{"Bounce-17", "bounce-18", "bouncer"},
		{"list-bounces+ann=x.example", "list-bounces+bob=y.example", "list"},
		{"ticket+a ticket+b ticket+c", "ticket+d", "ticket"},
		{"order1 order2 order3", "order44", "orders"},
		{"ann.lee=x.example", "bob=y.example", "ann.lee"},
		{"SRS0=ab=cd=x.example=ann", "SRS0=ef=gh=y.example=bob", "srs"},
		{"3f2a9c1e-77b0-4c1d-9e55-0a1b2c3d4e5f", "c81d4e2e-bcf2-11e6-869b-7df92533d2db", "ann"},
		{"john.doe john.roe john.poe no-reply printer-2 web01", "", "john.moe no-one printer-3 web02"},
	} {
		client := api.MailClient{Address: "10.0.0.1", Login: "news"}
		for local := range strings.FieldsSeq(x.past) {
			client.Senders = append(client.Senders, api.ClientSender{Address: local + "@corp.example"})
		}
		expect := func(locals, domain string, want bool) {
			for local := range strings.FieldsSeq(locals) {
				if marks(t, client, &policy.Input{Login: "news", TLS: true, Sender: mail.Address{Local: local, Domain: domain}}) != want {
					t.Errorf("after %s, %s@%s is allowed: %t", x.past, local, domain, !want)
				}
			}
		}
		expect(x.past+" "+x.next, "corp.example", true)
		expect(x.foreign+" ceo", "corp.example", false)
		expect(x.next, "else.example", false)
	}
}

func TestRulesKeepKeysAndLoginsApart(t *testing.T) {
	for own, key := range map[string]string{"api": "shop", "mx": ""} {
		client := api.MailClient{Address: "10.0.0.1", Login: "shop", Application: key, Listeners: []string{own}, Senders: []api.ClientSender{{Address: "<>"}}}
		for _, listener := range []string{"api", "mx"} {
			if got := marks(t, client, &policy.Input{Login: "shop", TLS: true, Listener: listener}); got != (listener == own) {
				t.Errorf("the rules for shop at %s allow shop at %s: %t", own, listener, got)
			}
		}
	}
}

// nodeNames implements policy.NameSet for the host names of a cluster.
type nodeNames struct{}

func (nodeNames) Contains(name string) bool { return strings.HasPrefix(name, "mx") }

func TestRulesAllowACompletedSenderOnEveryNode(t *testing.T) {
	for next, past := range map[string]api.ClientSender{
		"Scanner": {Address: "scanner@MX1.corp.example"}, "a*b": {Address: "a*b@mx1.corp.example"},
		"bounce-2": {Address: "bounce-1@mx1.corp.example"}, "anyone": {Domain: "mx1.corp.example"},
	} {
		client := api.MailClient{Address: "10.0.0.1", Login: "scan", Senders: []api.ClientSender{past}}
		for sender, want := range map[mail.Address]bool{
			{Local: next, Domain: "mx2.corp.example"}: true, {Local: next, Domain: "corp.example"}: false,
			{Local: "ceo", Domain: "mx1.corp.example"}: past.Domain != "",
		} {
			if marks(t, client, &policy.Input{Login: "scan", TLS: true, Sender: sender}) != want {
				t.Errorf("after %s, %s is allowed: %t", past, sender, !want)
			}
		}
	}
}
