package stats

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue/event"
)

func clientsMessage(ip, local, domain string) *event.Accepted {
	return &event.Accepted{Client: event.Client{IP: ip, Listener: "mx"}, Envelope: mail.Envelope{From: mail.Address{Local: local, Domain: domain}}}
}

func TestTallyReplacesManySendersWithTheirDomain(t *testing.T) {
	tally, start := NewClientTally(2), time.Unix(1e9, 0)
	for i, from := range [][2]string{
		{"a", "x.example"}, {"A", "X.example"}, {"b", "x.example"}, {"", ""}, {"1", "y.example"}, {"2", "y.example"}, {"3", "y.example"}, {"4", "y.example"},
	} {
		tally.Add(clientsMessage("10.0.0.1", from[0], from[1]), start.Add(time.Duration(i)*time.Hour))
	}
	c := tally.Clients()[0]
	if got, want := fmt.Sprint(c.Senders), "[@y.example a@x.example <> b@x.example]"; got != want || c.Senders[0].Messages != 4 || tally.senders != 4 {
		t.Errorf("senders = %s (%d stored), want %s", got, tally.senders, want)
	}
	if !c.First.Equal(start) || c.Last.Sub(start) != 7*time.Hour {
		t.Errorf("used from %v to %v, want 7 hours from %v", c.First, c.Last, start)
	}
}

func TestOnlyMailFromClientsCounts(t *testing.T) {
	client := event.Client{IP: "10.0.0.1"}
	for _, a := range []event.Accepted{{}, {Client: client, Cause: "id"}, {Client: client, Resent: event.ResendOrigin{OriginalID: "id"}}} {
		if IsSubmitted(&a) {
			t.Errorf("IsSubmitted(%+v) = true", a)
		}
	}
}

func TestSelectionRejectsInvalidNetworks(t *testing.T) {
	for text, valid := range map[string]bool{
		"10.0.0.0/8": true, "10.0.0.1": true, "2001:db8::/32": true, "10.0.0.1/8": false, "office": false, "": false, "::ffff:10.0.0.1": false,
	} {
		if _, err := NewClientSelection(nil, []string{text}); (err == nil) != valid {
			t.Errorf("NewSelection(%q) = %v, want valid = %t", text, err, valid)
		}
	}
}

func TestFailedLookupsAreCounted(t *testing.T) {
	list := []api.MailClient{{Address: "10.0.0.1"}, {Address: "10.0.0.2"}, {Address: "10.0.0.2", Name: "recorded.example"}, {}}
	failed := ResolveClientNames(t.Context(), list, func(_ context.Context, addr netip.Addr) (string, error) {
		if addr.String() == "10.0.0.1" {
			return "found.example", nil
		}
		return "", errors.New("timeout")
	})
	if failed != 1 || list[0].Name != "found.example" || list[2].Name != "recorded.example" {
		t.Errorf("ResolveNames() = %d with %+v, want one failure and two names", failed, list)
	}
}

func TestClientsAreIdentifiedLikeApplications(t *testing.T) {
	tally := NewClientTally(2)
	client := event.Client{IP: "10.0.0.1", Login: "shop"}
	tally.Add(&event.Accepted{Client: client}, time.Time{})
	tally.Add(&event.Accepted{Client: client, Application: event.Application{Name: "shop"}}, time.Time{})
	tally.Add(&event.Accepted{Client: client, AssignedApplication: mail.NamedApplication("shop")}, time.Time{})
	got := ""
	for _, c := range tally.Clients() {
		got += c.Owner + " by " + c.Credential() + ";"
	}
	if want := "login:shop by shop;shop by shop;shop by API key shop;"; got != want {
		t.Errorf("clients = %s, want %s", got, want)
	}
}
