package exim

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/internal/testenv"
	"quorumta/migrate"
)

// writeConfiguration writes an Exim configuration and returns its path.
func writeConfiguration(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "exim.conf")
	if err := os.WriteFile(path, []byte(text+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestOptionsForLocalPrograms(t *testing.T) {
	for _, c := range []struct {
		text, want string
		decision   bool
	}{
		{"", "remove_arguments: true trusted_users: [root] full_name: true own_sender: true sender_header: replace", false},
		{
			"no_local_from_check\nno_extract_addresses_remove_arguments",
			"sendmail: trusted_users: [root] full_name: true own_sender: true sender_header: remove", false,
		},
		{
			"no_local_from_check\nlocal_sender_retain\nuntrusted_set_sender = *\ntrusted_users = uucp",
			"trusted_users: [root uucp] full_name: true policy:", false,
		},
		{"untrusted_set_sender = ^$sender_ident-", "own_sender: true", true},
		{"trusted_users = 33", "trusted_users: [root]", true},
		{"trusted_groups = www-data", "trusted_users: [root]", true},
	} {
		r, err := Convert(Source{Path: writeConfiguration(t, c.text), Hostname: "relay.corp.example", SendmailSocket: "/run/sendmail"})
		if err != nil {
			t.Fatal(err)
		}
		only := migrate.Result{Listeners: r.Listeners}
		got := strings.Join(strings.Fields(strings.NewReplacer("{", "", "}", "", ",", "").Replace(only.Format("", ""))), " ") + " policy:"
		decision := slices.ContainsFunc(r.Report, func(l migrate.ReportEntry) bool {
			return l.Outcome.IsDecision() && strings.Contains(l.Option, "trusted_")
		})
		if !strings.Contains(got, c.want) || decision != c.decision {
			t.Errorf("%q gives %s and decision %t; want %s and %t", c.text, got, decision, c.want, c.decision)
		}
	}
}

// errors_to changes $return_path, but not $sender_address.
func TestReturnPathAfterErrorsTo(t *testing.T) {
	for variable, want := range map[string]string{"$sender_address": "sender.address", "$return_path": "address.address"} {
		r := convertFiles(t, "", map[string]string{"exim.conf": "begin routers\nr:\n driver = dnslookup\n transport = t\n errors_to = a@b.example\n" +
			"begin transports\nt:\n driver = smtp\n return_path = x-" + variable})
		if got := r.Rewrites[0].Get("to"); got != `"x-" + `+want {
			t.Errorf("%s becomes %v, want %s", variable, got, want)
		}
	}
}

func TestRepeatedMinorEntriesAreMerged(t *testing.T) {
	const router = ":\n driver = dnslookup\n transport = t\n check_local_user\n"
	r := convertFiles(t, "", map[string]string{"exim.conf": "begin routers\na" + router + "b" + router + "begin transports\nt:\n driver = smtp\n"})
	got := slices.DeleteFunc(r.Report, func(l migrate.ReportEntry) bool { return l.Option != "check_local_user" })
	if len(got) != 1 || got[0].Line != 5 || !strings.HasSuffix(got[0].Reason, "in line 9)") {
		t.Errorf("the entries are %v, want one for lines 5 and 9", got)
	}
}

// The address that stands in for MX hosts may be one of the machine's, and a real deferral has its reason.
func TestQueryExplainsOnlyRealDeferrals(t *testing.T) {
	testenv.RequireProgram(t, "exim4-daemon-light", "exim4")
	s, err := Open(writeConfiguration(t, `keep_environment =
extra_local_interfaces = 192.0.2.1
acl_smtp_rcpt = r
begin acl
r:
  accept local_parts = unverified
  accept verify = recipient
begin routers
own:
  driver = manualroute
  route_list = loop.example 192.0.2.1
  transport = t
mx:
  driver = dnslookup
  self = defer
  transport = t
begin transports
t:
  driver = smtp`))
	if err != nil {
		t.Fatal(err)
	}
	const reason = "remote host address is the local host"
	for recipient, want := range map[string]string{
		"a@far.example": "accepted (a@far.example via", "a@loop.example": reason, "unverified@loop.example": reason,
	} {
		p := migrate.Probe{Listener: ":25", Client: netip.MustParseAddr("127.0.0.1"), Helo: "a.example", Sender: "a@a.example", Recipient: recipient}
		if got, err := s.Query(t.Context(), []migrate.Probe{p}); err != nil || !strings.Contains(got[0].String(), want) {
			t.Errorf("%s: Query() = %v, %v; want %s", recipient, got, err, want)
		}
	}
}
