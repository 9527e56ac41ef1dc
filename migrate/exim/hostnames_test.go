package exim

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/migrate"
)

const aliasedSmarthost = `domainlist local = @ : mail.$primary_hostname
begin routers
out:
  driver = manualroute
  domains = !+local : !$qualify_domain
  route_list = * smtp.isp.example
  transport = out
begin transports
out:
  driver = smtp
  helo_data = $primary_hostname
  hosts_try_auth = *
  hosts_require_tls = *.pool.example
begin authenticators
plain:
  driver = plaintext
  public_name = PLAIN
  client_send = ^relay^${lookup{$host}nwildlsearch{TABLE}}
cram:
  driver = dovecot
  public_name = CRAM-MD5
  server_socket = /run/dovecot/auth-client
`

// convertAliased converts aliasedSmarthost with the given results from DNS.
func convertAliased(t *testing.T, names migrate.CanonicalNames) *migrate.Result {
	dir := t.TempDir()
	for name, text := range map[string]string{"table": "*.pool.example:secret\n", "exim.conf": strings.Replace(aliasedSmarthost, "TABLE", dir+"/table", 1)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	r, err := Convert(Source{Path: dir + "/exim.conf", Hostname: "old.corp.example", Resolve: func([]string) migrate.CanonicalNames { return names }})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestLostLoginsAndTLSAreDecisions(t *testing.T) {
	for canonical, want := range map[string][]string{
		"a.pool.example":  {"CRAM-MD5"},
		"a.other.example": {"CRAM-MD5", "without a login"},
		"":                {"CRAM-MD5", "without a login", "import again"},
	} {
		names := migrate.CanonicalNames{}
		if canonical != "" {
			names["smtp.isp.example"] = canonical
		}
		report := convertAliased(t, names).Report
		for _, text := range []string{"CRAM-MD5", "without a login", "import again"} {
			got := slices.ContainsFunc(report, func(l migrate.ReportEntry) bool { return l.Outcome.IsDecision() && strings.Contains(l.Reason, text) })
			if got != slices.Contains(want, text) {
				t.Errorf("with the canonical name %q, the decision %q is present: %t", canonical, text, got)
			}
		}
	}
}

// Every node routes alike, and greets with its own name.
func TestOnlyTheGreetingDependsOnTheNode(t *testing.T) {
	before, routers, _ := strings.Cut(convertAliased(t, nil).Format("", ""), "\nrouters:")
	if !strings.Contains(before, "helo: hostname") || strings.Contains(routers, "hostname") || !strings.Contains(routers, `== "old.corp.example"`) {
		t.Errorf("want the variable hostname only in helo:\n%s\nrouters:%s", before, routers)
	}
}
