package importcmd

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config/strict"
	"quorumta/node"
)

// The parts that all old configurations of a kind share.
const (
	relayMainCF = "compatibility_level = 3.6\nmyhostname = hub.test\nmydestination =\nalias_maps =\nmynetworks = 10.20.0.0/16\nrelayhost = [10.0.0.9]\n"
	relayExim   = "primary_hostname = hub.test\nacl_smtp_rcpt = rcpt\nbegin routers\nout:\n driver = manualroute\n route_list = * 10.0.0.9\n transport = smtp\n" +
		"begin transports\nsmtp:\n driver = smtp\n"
	relayMC = "define(`confDOMAIN_NAME', `hub.test')\ndefine(`SMART_HOST', `[10.0.0.9]')\nFEATURE(`accept_unresolvable_domains')\n"
)

// expectValidImport imports the file of that name, appends more to the result, and fails unless that passes the check.
func expectValidImport(t *testing.T, name, text, more string) {
	t.Helper()
	dir := writeGenerated(t, generated{files: map[string]string{name: text, "virtual": "oncall@corp.example ann@corp.example\n"}})
	path := filepath.Join(dir, name)
	var command interface {
		Run(cli.Streams, Checker) error
	}
	switch name {
	case "main.cf":
		command = &postfixCmd{Main: path}
	case "exim.conf":
		command = &eximCmd{Config: path}
	default:
		command = &sendmailCmd{Config: path}
	}
	var out strings.Builder
	if err := command.Run(cli.Streams{Out: &out, Err: io.Discard}, passesCheck); err != nil {
		t.Fatal(err)
	}
	path = filepath.Join(dir, "quorumta.yaml")
	if err := os.WriteFile(path, []byte(out.String()+more), 0o600); err != nil {
		t.Fatal(err)
	}
	r, err := node.Check(t.Context(), node.CheckOptions{Path: path, NoSecrets: true})
	if err != nil || r.Examples.Unknown > 0 {
		t.Errorf("%s\n%v:\n%s\n%s", text, err, strings.Join(strict.Lines(r.Findings), "\n"), &out)
	}
}

func TestNewApplicationWorksAfterAnImport(t *testing.T) {
	const more = `applications: [{name: billing, clients: [10.40.0.1]}]
examples:
  - {name: application, client: 10.40.0.1, sender: erp@corp.example, rcpt: bob@customer.example, expect: {reply: %s}}
  - {name: untrusted, client: 10.50.0.1, client_name: pc.far.example, sender: erp@corp.example, rcpt: bob@customer.example, expect: {reply: 5xx}}
`
	const acl = relayExim + "begin acl\nrcpt:\n"
	for _, c := range []struct{ name, text, reply string }{
		{"main.cf", relayMainCF + "smtpd_relay_restrictions = permit_mynetworks reject_unauth_destination\nvirtual_alias_maps = texthash:@/virtual", "250"},
		{"main.cf", relayMainCF + "smtpd_client_restrictions = permit_mynetworks reject\nsmtpd_relay_restrictions = permit_mynetworks reject", "250"},
		{"main.cf", relayMainCF + "relay_domains = corp.example\nsmtpd_relay_restrictions = reject_unauth_destination", "250"},
		{"main.cf", relayMainCF + "smtpd_relay_restrictions = check_client_access inline:{10.20.0.1=OK} reject", "250"},
		{"exim.conf", acl + " accept hosts = 10.20.0.0/16\n require domains = corp.example\n accept", "250"},
		{"exim.conf", acl + " deny !hosts = 10.20.0.0/16\n accept", "250"},
		{"exim.conf", acl + " accept domains = corp.example\n deny", "250"},
		{"sendmail.mc", relayMC, "250"},
		// What restricts the trusted networks also restricts applications.
		{"main.cf", relayMainCF + "smtpd_relay_restrictions = check_recipient_access inline:{corp.example=OK} reject", "5xx"},
		{"exim.conf", acl + " require domains = corp.example\n accept hosts = 10.20.0.0/16", "5xx"},
	} {
		expectValidImport(t, c.name, c.text+"\n", fmt.Sprintf(more, c.reply))
	}
}

func TestUnusualRetryTimesAreValid(t *testing.T) {
	for _, line := range []string{
		"bounce_queue_lifetime = 0", "maximal_queue_lifetime = 0", "maximal_queue_lifetime = 1h", "bounce_queue_lifetime = 4000s",
		"minimal_backoff_time = 0", "maximal_backoff_time = 0", "maximal_queue_lifetime = 99999999999w",
	} {
		expectValidImport(t, "main.cf", relayMainCF+line+"\n", "")
	}
	for _, schedule := range []string{"F,2h,15m; F,1h,30m", "F,0s,0s", "G,1d,1h,0.5", "F,2h"} {
		expectValidImport(t, "exim.conf", relayExim+"begin acl\nrcpt:\n accept hosts = 10.20.0.0/16\nbegin retry\n* * "+schedule+"\n", "")
	}
	expectValidImport(t, "sendmail.mc", relayMC+"define(`confTO_QUEUERETURN', `9999d')\n", "")
}

func TestTransportWithoutNextHopUsesTheRelayOfTheSender(t *testing.T) {
	expectValidImport(t, "main.cf", relayMainCF+`sender_dependent_default_transport_maps = inline:{@a.example=smtp:, @b.example=smtp:, @c.example=smtp}
sender_dependent_relayhost_maps = inline:{@a.example=[10.0.0.1], @c.example=DUNNO}
`, `examples:
  - {name: own, client: 10.20.0.1, sender: x@a.example, rcpt: bob@customer.example, expect: {router: by_sender, host: 10.0.0.1}}
  - {name: none, client: 10.20.0.1, sender: x@b.example, rcpt: bob@customer.example, expect: {host: 10.0.0.9}}
  - {name: dunno, client: 10.20.0.1, sender: x@c.example, rcpt: bob@customer.example, expect: {host: 10.0.0.9}}
`)
}
