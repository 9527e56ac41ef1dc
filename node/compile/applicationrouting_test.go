package compile

import (
	"log/slog"
	"net/netip"
	"slices"
	"testing"

	"quorumta/config"
	"quorumta/delivery/route"
	"quorumta/internal/formatversion"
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

func TestSandboxRequiresItsFormatVersion(t *testing.T) {
	f := load(t, t.TempDir(), sandboxedApplications)
	if CheckFormatVersion(f, formatversion.Sandbox-1) == nil {
		t.Error("an older cluster accepts a sandbox")
	}
	if err := CheckFormatVersion(f, formatversion.Sandbox); err != nil {
		t.Error(err)
	}
	f.Applications = f.Applications[:1]
	if err := CheckFormatVersion(f, formatversion.Sandbox-1); err != nil {
		t.Error(err)
	}
}

// Entries and examples need upgraded binaries, but not a finished upgrade.
func TestNewSectionsRequireUpgradedMembers(t *testing.T) {
	const old = formatversion.Sandbox - 1
	for text, isNew := range map[string]bool{
		"applications: [{name: billing, clients: [10.20.0.0/16]}]\n":                          true,
		"examples: [{name: a, client: 192.0.2.1, rcpt: b@x.example, expect: {reply: 550}}]\n": true,
		"": false,
	} {
		f := load(t, t.TempDir(), text)
		for _, version := range []int{0, old, formatversion.Sandbox} {
			want := isNew && version == old
			if err := CheckMemberVersion(f, "n3", version); (err != nil) != want {
				t.Errorf("CheckMemberVersion(%q, %d) = %v, want an error: %t", text, version, err, want)
			}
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
