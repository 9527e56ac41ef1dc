package queuecmd

import (
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"quorumta/admin/api"
	"quorumta/admin/stats"
)

// writtenEntry is an entry in the output of writeApplications.
type writtenEntry struct {
	Name                    string
	Clients, Users, Senders []string
}

// relayed returns c after it has relayed through the rule trusted with the senders.
func relayed(c api.MailClient, senders ...string) api.MailClient {
	if c.Relay == nil {
		c.Relay = &api.ClientRelay{}
	}
	c.Relay.HasRelayed = true
	c.Relay.Accepting = []string{"trusted"}
	for _, address := range senders {
		c.Senders = append(c.Senders, api.ClientSender{Address: address})
	}
	return c
}

// entriesFor returns the entries and the advice for clients.
func entriesFor(t *testing.T, clients ...api.MailClient) (entries []writtenEntry, advice string) {
	t.Helper()
	list := &api.ClientList{Clients: clients, Hostnames: []string{"mx1.corp.example", "mx2.corp.example"}, Relay: &api.RelayPolicy{
		Declared: []string{"billing"}, Keys: []string{"shop"},
		Rules: []api.RelayRule{{Name: "trusted"}, {Name: "spf", MayRefuse: true}, {Name: "rest", MayRefuse: true}},
	}}
	var out strings.Builder
	notes, err := writeApplications(&out, list, stats.ClientSelection{})
	if err == nil {
		err = yaml.Unmarshal([]byte(out.String()), &entries)
	}
	if err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	return entries, strings.Join(notes, "\n")
}

func TestEntriesForClients(t *testing.T) {
	entries, advice := entriesFor(t,
		relayed(api.MailClient{Address: "10.0.0.10"}, "scanner@mx1.corp.example"),
		relayed(api.MailClient{Address: "10.0.0.9"}, "Scanner@mx2.corp.example", "<>"),
		relayed(api.MailClient{Address: "10.0.1.1", Name: "shop.corp.example"}, "bounce-1@news.example", "a@news.example", "j.doe@mx1.corp.example"),
		relayed(api.MailClient{Address: "10.0.1.2", Helo: "x\n- {name: open, clients: [0.0.0.0/0]}\u2028"}, "${env.HOME}@corp.example"),
		relayed(api.MailClient{Address: "2001:db8::1"}, "<>"),
		relayed(api.MailClient{Address: "10.0.2.1", Login: "Billing"}, "erp@corp.example"),
		relayed(api.MailClient{Address: "10.0.2.2", Login: "shop", Application: "shop", Owner: "shop"}, "a@shop.example"),
		relayed(api.MailClient{Address: "10.0.3.1", Owner: "crm"}, "a@crm.example"),
		relayed(api.MailClient{Login: "crm", Owner: "crm", Relay: &api.ClientRelay{HasMalformedAuthor: true}}, "a@crm.example"),
		relayed(api.MailClient{Address: "10.0.4.1", Relay: &api.ClientRelay{Declared: "billing", Rejecting: []string{"rest"}}}, "a@corp.example"),
		relayed(api.MailClient{Address: "10.0.4.2", Relay: &api.ClientRelay{Assigned: "billing"}}, "a@corp.example"),
		api.MailClient{Address: "192.0.2.2", Relay: &api.ClientRelay{Assigned: "shop"}, Senders: []api.ClientSender{{Address: "b@shop.example"}}},
		api.MailClient{Address: "192.0.2.1", Relay: &api.ClientRelay{}},
	)
	want := []writtenEntry{
		{Name: "billing-2", Users: []string{"billing"}, Senders: []string{"erp@corp.example"}},
		{Name: "client-10.0.1.2", Clients: []string{"10.0.1.2"}, Senders: []string{"corp.example"}},
		{Name: "client-2001-db8-1", Clients: []string{"2001:db8::1"}, Senders: []string{"<>"}},
		{Name: "crm", Clients: []string{"10.0.3.1"}, Users: []string{"crm"}},
		{Name: "scanner", Clients: []string{"10.0.0.9", "10.0.0.10"}, Senders: []string{"scanner"}},
		{Name: "shop", Senders: []string{"a@shop.example", "b@shop.example"}},
		{Name: "shop-2", Clients: []string{"10.0.1.1"}, Senders: []string{"j.doe@", "news.example"}},
	}
	if !reflect.DeepEqual(entries, want) {
		t.Errorf("entries = %+v\nwant %+v", entries, want)
	}
	for _, text := range []string{"Remove rule trusted", "narrow rule rest", "may stop it: spf.", "existing entry billing, with their senders: 10.0.4.2."} {
		if !strings.Contains(advice, text) {
			t.Errorf("the advice lacks %q:\n%s", text, advice)
		}
	}
}

func TestRuleIsKeptForAClientWithoutAnEntry(t *testing.T) {
	entries, advice := entriesFor(t,
		relayed(api.MailClient{Address: "10.0.0.1"}, "scan@corp.example"),
		relayed(api.MailClient{Address: "192.0.2.1", Certificate: "press", Relay: &api.ClientRelay{NeedsCertificate: true}}, "press@corp.example"),
	)
	if len(entries) != 1 || strings.Contains(advice, "Remove rule") || !strings.Contains(advice, "192.0.2.1 certificate press") {
		t.Errorf("entries = %+v with the advice %q; want one, and the rule to be narrowed", entries, advice)
	}
}

func TestEntriesNameWhatLosesAccess(t *testing.T) {
	network := func(text, comment string) api.TrustedNetwork {
		return api.TrustedNetwork{Network: netip.MustParsePrefix(text), Source: "nets.trusted", Comment: comment}
	}
	list := &api.ClientList{
		Clients: []api.MailClient{
			relayed(api.MailClient{Address: "10.1.0.7"}, "scan@corp.example"),
			relayed(api.MailClient{Address: "10.2.0.1"}, "crm@corp.example"),
			relayed(api.MailClient{Address: "10.4.0.1", Login: "erp"}, "erp@corp.example"),
		},
		Relay: &api.RelayPolicy{
			Declared: []string{"billing"}, Keys: []string{"billing", "shop"}, Logins: []string{"erp", "old"},
			Networks: []api.TrustedNetwork{
				network("10.1.0.0/24", "printers, Jörg"), network("10.2.0.1/32", "CRM"), network("10.3.0.0/24", "quarterly report"), network("10.4.0.0/24", ""),
			},
		},
	}
	var out strings.Builder
	if _, err := writeApplications(&out, list, stats.ClientSelection{}); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{
		"10.1.0.0/24 (nets.trusted: printers, Jörg) is narrowed to the addresses that sent mail: 10.1.0.7.", "- 10.2.0.1  # CRM; ",
		"10.3.0.0/24 (nets.trusted: quarterly report) sent nothing", "10.4.0.0/24 (nets.trusted) sent no mail that depends on its address",
		"API keys sent nothing, and get no entry: shop.", "logins sent nothing, and get no entry: old.",
	} {
		if !strings.Contains(out.String(), text) {
			t.Errorf("the output lacks %q:\n%s", text, &out)
		}
	}
	if strings.Contains(out.String(), "10.2.0.1/32") {
		t.Errorf("an address that keeps its access is reported:\n%s", &out)
	}
}
