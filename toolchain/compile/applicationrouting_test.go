package compile

import (
	"log/slog"
	"net/netip"
	"slices"
	"testing"

	"quorumta/config"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/policy"
)

const sandboxedApplications = `applications:
  - {name: billing, clients: [10.20.0.0/16], users: [erp]}
  - {name: staging, clients: [10.30.0.0/16], users: [tester], sandbox: {to: qa@corp.example}}
`

// A configured sandbox also holds for mail that was queued without it.
func TestConfiguredSandboxAppliesToQueuedMail(t *testing.T) {
	routers, err := Routers(load(t, t.TempDir(), sandboxedApplications), route.Options{}, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		owner, client string
		want          bool
	}{
		{"staging", "", true},
		{"billing", "10.30.0.7", true},
		{"login:erp", "10.30.0.7", true},
		{"login:tester", "10.20.0.7", true},
		{"client:10.30.0.7", "", true},
		{"billing", "10.20.0.7", false},
		{"login:staging", "10.20.0.7", false},
		{"", "10.30.0.7", false},
	} {
		input := new(policy.Input)
		input.ClientIP, _ = netip.ParseAddr(x.client)
		input.Application, _ = mail.ParseApplication(x.owner)
		if got := routers.SandboxOf(&route.Request{Input: input}); (got != nil) != x.want {
			t.Errorf("the sandbox of %q at %q is %+v, want one: %v", x.owner, x.client, got, x.want)
		}
	}
}

func TestSelectiveRouters(t *testing.T) {
	f := load(t, t.TempDir(), sandboxedApplications)
	f.Applications[0].Router = "ses"
	hosts := config.Hosts{{"192.0.2.1"}}
	f.Routers = []config.Router{
		{Name: "sink", If: `message.application == "staging"`, Hosts: hosts},
		{Name: "drop", If: `message.application == "test"`, Accept: "nowhere"},
		{Name: "bank", If: `rcpt.domain == "bank.example"`, Hosts: hosts},
		{Name: "partner", If: `rcpt.domain == "partner.example" && client.tls`, Hosts: hosts},
		{Name: "rest", Hosts: hosts},
		{Name: "ses", Hosts: hosts},
	}
	if got := SelectiveRouters(f, "bank.example"); !slices.Equal(got, []string{"sink", "ses"}) {
		t.Errorf("SelectiveRouters() = %q, want sink and ses", got)
	}
}
