package delivery

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"quorumta/delivery/route"
	"quorumta/internal/testenv"
	"quorumta/policy"
	"quorumta/queue/intake"
	"quorumta/smtp/smtptest"
)

// eximErrors is an Exim configuration with a list that has an owner, and three delivering routers whose
// errors_to is a manager, empty and unset.
const eximErrors = `
exim_path = %[1]s
primary_hostname = us.example
spool_directory = %[2]s
log_file_path = %[2]s/%%slog
keep_environment =
queue_only
begin routers
list:
  driver = redirect
  local_part_prefix = list-
  data = $local_part@a.example
  errors_to = owner@o.example
named:
  driver = manualroute
  local_parts = named
  errors_to = manager@m.example
  route_list = * 127.0.0.1
  self = send
  transport = smtp
quiet:
  driver = manualroute
  local_parts = quiet
  errors_to =
  route_list = * 127.0.0.1
  self = send
  transport = smtp
rest:
  driver = manualroute
  route_list = * 127.0.0.1
  self = send
  transport = smtp
begin transports
smtp:
  driver = smtp
  port = %[3]d
  hosts_try_fastopen =
  allow_localhost
`

// errorRouting holds the reverse-path that a message was sent with and the recipient of its bounce. "" means
// none.
type errorRouting struct{ path, report string }

// For lists and delivering routers, the reverse-path and the bounce recipient are the same as with Exim.
func TestBounceRoutingMatchesExim(t *testing.T) {
	want := map[string]errorRouting{
		"list-named": {"manager@m.example", "manager@m.example"}, "list-quiet": {}, "list-plain": {"owner@o.example", "owner@o.example"},
		"named": {"manager@m.example", "manager@m.example"}, "quiet": {}, "plain": {"ann@sender.example", "ann@sender.example"},
	}
	locals := []string{"list-named", "list-quiet", "list-plain", "named", "quiet", "plain"}
	ours := map[string]errorRouting{}
	for _, local := range locals {
		synctest.Test(t, func(t *testing.T) { ours[local] = ourErrorRouting(t, local) })
	}
	if !maps.Equal(ours, want) {
		t.Errorf("our results = %v\nwant %v", ours, want)
	}
	if theirs := eximFailures(t, locals); !maps.Equal(theirs, want) {
		t.Errorf("Exim's results = %v\nwant %v", theirs, want)
	}
}

// ourErrorRouting sends a message that the final host rejects, and returns its reverse-path and bounce
// recipient.
func ourErrorRouting(t *testing.T, local string) errorRouting {
	h := open(t, nil)
	only := func(local string) route.Router {
		env, err := policy.NewEnv(nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		r := internet()
		r.Name = local
		if r.If, err = env.Condition(fmt.Sprintf("rcpt.local == %q", local)); err != nil {
			t.Fatal(err)
		}
		return r
	}
	h.rules(func(r *Rules) {
		var all []route.Router
		for _, member := range []string{"named", "quiet", "plain"} {
			all = append(all, errorsTo(t, alias(t, "list-"+member, fmt.Sprintf(`"%s@a.example"`, member)), `"owner@o.example"`))
		}
		r.Router = table(t, h.testNet, append(all, errorsTo(t, only("named"), `"manager@m.example"`), errorsTo(t, only("quiet"), `""`), internet())...)
	})
	a := h.remote("a.example")
	var mu sync.Mutex
	var out errorRouting
	a.reply = func(line string) string {
		mu.Lock()
		defer mu.Unlock()
		if rest, ok := strings.CutPrefix(line, "MAIL FROM:<"); ok {
			out.path, _, _ = strings.Cut(rest, ">")
		}
		if strings.HasPrefix(line, "RCPT") {
			return "550 5.1.1 unknown"
		}
		return ""
	}
	others := []*remote{h.remote("o.example"), h.remote("m.example"), h.remote("sender.example")}
	h.submit(func(s *intake.Submission) { s.Envelope.From.Local, s.Envelope.From.Domain = "ann", "sender.example" }, local+"@a.example")
	h.waitEmpty()
	for _, r := range others {
		for _, l := range r.got() {
			out.report += strings.Join(l.to, " ")
		}
	}
	return out
}

// eximFailures is like ourErrorRouting, but runs Exim for each local-part.
func eximFailures(t *testing.T, locals []string) map[string]errorRouting {
	t.Helper()
	exim := testenv.RequireProgram(t, "exim4-daemon-light", "exim4")
	testenv.RequireRoot(t, "Exim delivers")
	var mu sync.Mutex // guards got
	var got errorRouting
	hop := &smtptest.NextHop{OnRcpt: func(m smtptest.Message, to string) error {
		mu.Lock()
		defer mu.Unlock()
		if strings.HasSuffix(to, "@a.example") {
			got.path = m.From
			return smtptest.ReplyError("550 5.1.1 unknown")
		}
		got.report += to
		return nil
	}}
	port := netip.MustParseAddrPort(hop.Start(t)).Port()
	dir := t.TempDir()
	if err := os.Chmod(filepath.Dir(dir), 0o755); err != nil { // Exim drops its privileges
		t.Fatal(err)
	}
	conf := filepath.Join(dir, "exim.conf")
	if err := os.WriteFile(conf, fmt.Appendf(nil, eximErrors, exim, filepath.Join(dir, "spool"), port), 0o644); err != nil {
		t.Fatal(err)
	}
	all := map[string]errorRouting{}
	for _, local := range locals {
		cmd := exec.CommandContext(t.Context(), exim, "-C", conf, "-odf", "-f", "ann@sender.example", local+"@a.example")
		cmd.Stdin = strings.NewReader("Subject: x\n\nx\n")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("exim failed for %s: %v\n%s", local, err, out)
		}
		// Any bounce is now in Exim's queue. This queue run delivers it.
		if out, err := exec.CommandContext(t.Context(), exim, "-C", conf, "-qf").CombinedOutput(); err != nil {
			t.Fatalf("Exim's queue run failed for %s: %v\n%s", local, err, out)
		}
		mu.Lock()
		all[local] = got
		got = errorRouting{}
		mu.Unlock()
	}
	return all
}
