package testcmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/testenv"
)

const rewriting = file + `rewrites:
  - {name: canonical, if: 'address.domain == "old.example"', to: 'address.local + "@new.example"'}
  - {name: boss, if: 'address.address == "boss@new.example"', to: '"The Boss <ceo@new.example>"', in: [from], whole: true, stop: true}
  - {name: silent, if: 'sender.domain == "robot.example" && address.local == "robot"', to: '"<>"', in: [envelope_from]}
  - {name: broken, if: 'address.local == "broken"', to: address.local, in: [smtp]}
`

// The output has the result and the matching rules for each header and envelope field.
func TestRewrite(t *testing.T) {
	path := writeConfig(t, rewriting)
	run := func(c rewriteCmd) (string, error) {
		c.Config = path
		var out bytes.Buffer
		err := c.Run(cli.Streams{Out: &out, Err: &out})
		return out.String(), err
	}
	for want, c := range map[string]rewriteCmd{
		`from           "The Boss" <ceo@new.example>  canonical: boss@new.example, boss: ceo@new.example`: {Address: "boss@old.example"},
		`envelope_from  boss@new.example              canonical: boss@new.example`:                        {Address: "boss@old.example"},
		`smtp           boss@old.example`: {Address: "boss@old.example"},
		`envelope_from  <>  silent: <>`:   {Address: "robot@x.example", In: "envelope_from", messageFlags: messageFlags{Sender: "robot@robot.example"}},
		`smtp           deferred: 4.3.5 rewrite rule broken, broken@x.example: invalid result "broken"`: {Address: "broken@x.example"},
		`"result": "ceo@new.example"`: {Address: "boss@old.example", JSON: true, In: "from"},
		`"phrase": "The Boss"`:        {Address: "boss@old.example", JSON: true},
	} {
		out, err := run(c)
		if err != nil || !strings.Contains(out, want) {
			t.Errorf("Run(%+v) = %v\n%s\nwant %s", c, err, out, want)
		}
	}
	if out, err := run(rewriteCmd{Address: "a@old.example"}); err != nil ||
		strings.Count(out, "a@new.example  canonical") != 8 || strings.Count(out, "\n") != 9 {
		t.Errorf("Run() = %v, want 9 rows, 8 of them rewritten:\n%s", err, out)
	}
	for _, c := range []rewriteCmd{{Address: "nobody"}, {Address: "a@b.example", In: "date"}} {
		if _, err := run(c); !errors.As(err, new(cli.UsageError)) {
			t.Errorf("Run(%+v) = %v, want a usage error", c, err)
		}
	}
}

const rewritingLists = `node: n1
hostname: relay1.example.com
postmaster: postmaster@corp.example
cluster: {members: {n1: 127.0.0.1:7900}, tls: {ca: ca.pem, cert: n1.pem, key: n1.key}}
transports: [{name: nowhere, discard: {}}]
rewrites:
  - {name: canonical, if: 'address.domain == "old.example"', to: 'address.local + "@new.example"', in: [envelope_to]}
  - {name: sender, if: 'address.local == "ann"', to: '"never@x.example"', in: [envelope_from, headers, smtp]}
  - {name: broken, if: 'address.local == "broken"', to: '"no address"', in: [envelope_to]}
routers:
  - {name: list, if: rcpt.local == "list", redirect: {data: '"ann@old.example, bob@else.example, ann@new.example, more@corp.example"'}}
  - {name: more, if: rcpt.local == "more", redirect: {data: '"cid@OLD.example"'}}
  - {name: raw, if: rcpt.local == "raw", redirect: {data: '"dan@old.example"', rewrite: false}}
  - {name: journal, if: rcpt.local == "boss", copy: '"journal@old.example"'}
  - {name: bad, if: rcpt.local == "bad", redirect: {data: '"broken@old.example"'}}
  - {name: rest, accept: nowhere}
`

const eximLists = `
primary_hostname = us.example
spool_directory = %[1]s
log_file_path = %[1]s/%%slog
begin rewrite
*@old.example "$local_part@new.example" T
ann@*         "never@x.example"         Fh
begin routers
list:
  driver = redirect
  local_parts = list
  data = ann@old.example, bob@else.example, ann@new.example, more@corp.example
more:
  driver = redirect
  local_parts = more
  data = cid@OLD.example
raw:
  driver = redirect
  local_parts = raw
  data = dan@old.example
  rewrite = false
journal:
  driver = redirect
  local_parts = boss
  data = journal@old.example
  unseen
rest:
  driver = accept
  transport = nowhere
begin transports
nowhere:
  driver = appendfile
  file = /dev/null
  user = root
`

// leaves returns the final recipients in the tree, sorted and without duplicates.
func (a *routeResult) leaves() []string {
	if a.Result == "deliver" {
		return []string{a.Address}
	}
	var all []string
	for _, child := range a.Children {
		all = append(all, child.leaves()...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// eximWith returns a function that runs Exim with config and returns its output. config is formatted with a
// temporary directory.
func eximWith(t *testing.T, config string) func(args ...string) string {
	t.Helper()
	program := testenv.RequireProgram(t, "exim4-daemon-light", "exim4")
	dir := t.TempDir()
	conf := filepath.Join(dir, "exim.conf")
	if err := os.WriteFile(conf, fmt.Appendf(nil, config, dir), 0o644); err != nil {
		t.Fatal(err)
	}
	return func(args ...string) string {
		t.Helper()
		out, err := exec.Command(program, append([]string{"-C", conf}, args...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("exim4 %s: %v\n%s", strings.Join(args, " "), err, out)
		}
		return string(out)
	}
}

// As in Exim's -bt, addresses from alias expansion are rewritten unless the router sets rewrite: false.
func TestExpandedAddressesAreRewritten(t *testing.T) {
	exim := eximWith(t, eximLists)
	path := writeConfig(t, rewritingLists)
	query := func(address string) (routeResult, string) {
		var out bytes.Buffer
		c := addressCmd{Address: address, Config: path, JSON: true, Sender: "ann@corp.example"}
		if err := c.Run(t.Context(), cli.Streams{Out: &out, Err: t.Output()}); cli.ExitStatus(err) > 1 {
			t.Fatal(err)
		}
		var a routeResult
		if err := json.Unmarshal(out.Bytes(), &a); err != nil {
			t.Fatal(err)
		}
		return a, out.String()
	}
	for _, c := range []struct{ address, want string }{
		{"list@corp.example", "ann@new.example bob@else.example cid@new.example"},
		{"raw@corp.example", "dan@old.example"},
		{"boss@corp.example", "boss@corp.example journal@new.example"},
		{"ann@old.example", "ann@old.example"}, // rewritten at reception, if at all
	} {
		a, text := query(c.address)
		ours := strings.Join(a.leaves(), " ")
		if ours != c.want || strings.Contains(c.want, "new.example") != strings.Contains(text, "data, rewritten by canonical") {
			t.Errorf("%s is routed to %s, want %s\n%s", c.address, ours, c.want, text)
		}
		out := exim("-f", "ann@corp.example", "-bt", c.address)
		var want []string
		for line := range strings.Lines(out) {
			if name, _, _ := strings.Cut(strings.TrimSpace(line), " "); line[0] != ' ' && strings.Contains(name, "@") {
				want = append(want, name)
			}
		}
		slices.Sort(want)
		if got := strings.Join(slices.Compact(want), " "); got != ours && c.address != "ann@old.example" {
			t.Errorf("%s is routed to %s, but Exim routes it to %s\n%s", c.address, ours, got, out)
		}
	}
	if a, text := query("bad@corp.example"); a.Result != "defer" || !strings.Contains(text, "4.3.5") ||
		!strings.Contains(text, "rewrite rule broken, broken@new.example") {
		t.Errorf("output = %s, want a 4.3.5 deferral by rule broken", text)
	}
}
