package compile

import (
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/rewrite"
	"quorumta/policy/taint"
)

// places lists routers whose expressions build text from an address that is then parsed again. None may yield
// a recipient outside new.example, or more than the given number of them.
var places = []struct {
	config.Router
	limit int
	item  string // the required prefix of the item, if it is not an address
}{
	{config.Router{Redirect: &value.Redirect{Data: `rcpt.local + "@new.example"`}}, 1, ""},
	{config.Router{Redirect: &value.Redirect{Data: `rcpt.local`, QualifyDomain: "new.example"}}, 1, ""},
	{config.Router{Redirect: &value.Redirect{Data: `rcpt.address.replace("@old.example", "@new.example")`}}, 1, ""},
	{config.Router{Redirect: &value.Redirect{Data: `rcpt.local.lowerAscii().replace("x", "y") + "@new.example"`}}, 1, ""},
	{config.Router{Redirect: &value.Redirect{Data: `["a@new.example", rcpt.local + "@new.example"].join(", ")`}}, 2, ""},
	{config.Router{Redirect: &value.Redirect{Data: `rcpt.local.size() > 5 ? "\"" + rcpt.local + "\"@new.example" : "a@new.example"`}}, 1, ""},
	{config.Router{Redirect: &value.Redirect{Data: `"Some Name <" + rcpt.local + "@new.example> (" + client.login + ")"`}}, 1, ""},
	{config.Router{Redirect: &value.Redirect{Data: `client.login + "@new.example"`}}, 1, ""},
	{config.Router{Redirect: &value.Redirect{Data: `"|/bin/x --to=" + rcpt.local + " last"`, PipeTransport: "p"}}, 1, "|"},
	{config.Router{Redirect: &value.Redirect{Data: `"/boxes/" + rcpt.local`, FileTransport: "p"}}, 1, "/boxes/"},
	{config.Router{Copy: `sender.local + "@new.example"`}, 1, ""},
	{
		config.Router{
			ErrorsTo: new(`rcpt.local + "@new.example"`), HeadersAdd: []string{`"X-For: " + rcpt.local`}, Redirect: &value.Redirect{Data: `"a@new.example"`},
		}, 1, "",
	},
	{config.Router{AddressData: `rcpt.local`, Redirect: &value.Redirect{Data: `"a@new.example"`}}, 1, ""},
}

// injectionTester routes untrusted input through each of the places.
type injectionTester struct {
	table   *route.Table
	rewrite rewrite.Rules
	env     *policy.Env
}

func newInjectionTester(t testing.TB) *injectionTester {
	dir := t.TempDir()
	secret := filepath.Join(dir, "secret")
	if err := os.WriteFile(secret, []byte("root@secret.example\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f := load(t, dir, `rewrites:
  - {name: r, to: 'address.local + "@new.example"', in: [envelope_to], stop: true}
  - {name: whole, to: '"Name <" + address.local + "@new.example>"', in: [to], whole: true, stop: true}
`)
	f.Routers = nil
	for i, p := range places {
		r := p.Router
		r.Name, r.If = "r"+string(rune('a'+i)), "message.size == "+string(rune('0'+i/10))+string(rune('0'+i%10))
		r.If = strings.Replace(r.If, "== 0", "== ", 1)
		if r.Redirect != nil {
			r.Redirect.Rewrite = new(bool)
		}
		f.Routers = append(f.Routers, r)
	}
	table, err := Routers(f, route.Options{}, nil, slog.Default())
	if err != nil {
		t.Fatal(err)
	}
	rules, err := Rewrites(f)
	if err != nil {
		t.Fatal(err)
	}
	return &injectionTester{table: table, rewrite: rules, env: f.Env()}
}

// try passes an address and a login through every router and rewrite rule, and checks for injection.
func (s *injectionTester) try(t *testing.T, rcpt mail.Address, login string) {
	same := strings.Map(func(r rune) rune {
		if r >= 0xF0000 && r < 0xF0080 { // reserved for taint markers
			return '\uFFFD'
		}
		return r
	}, rcpt.Local)
	for i, p := range places {
		facts := policy.Input{Rcpt: rcpt, Sender: rcpt, Login: login, Size: int64(i), ClientIP: netip.MustParseAddr("192.0.2.1")}
		d := s.table.Route(t.Context(), route.Request{Input: &facts})
		others := 0
		for _, c := range d.Children {
			if c.Self {
				continue
			}
			others++
			switch {
			case p.item != "":
				rest, ok := strings.CutPrefix(c.Item, p.item)
				if !ok || p.item == "/boxes/" && (strings.Contains(rest, "/") || rest == "" && rcpt.Local != "" || rest == "..") {
					t.Errorf("%s: <%s> expands to %q, want an item within the configured prefix", p.Redirect.Data, rcpt, c.Item)
				}
			case c.Item != "" || c.Address.Domain != "new.example":
				t.Errorf("router %d: <%s> with login %q expands to %s %q, want an address in new.example", i, rcpt, login, c.Address, c.Item)
			}
		}
		if others > p.limit {
			t.Errorf("router %d: <%s> with login %q expands to %d recipients, which is too many: %v", i, rcpt, login, others, d.Children)
		}
		if e := d.Handling.ErrorsTo; e != nil && e.Domain != "new.example" {
			t.Errorf("<%s>: errors_to = %s, want an address in new.example", rcpt, e)
		}
		for _, field := range d.Handling.Add {
			if strings.ContainsAny(field, "\r\n") {
				t.Errorf("<%s>: added header %q contains a line break", rcpt, field)
			}
		}
		if d.Handling.Data != "" && taint.Unmark(d.Handling.Data) != same {
			t.Errorf("<%s>: address_data = %q, want the local part", rcpt, d.Handling.Data)
		}
	}
	facts := policy.Input{Rcpt: rcpt}
	for _, in := range []rewrite.Place{rewrite.EnvelopeTo, rewrite.To} {
		steps, err := s.rewrite.Rewrite(&facts, rcpt, in, true)
		if err == nil && !rcpt.IsNull() && (len(steps) != 1 || steps[0].Address != mail.Address{Local: same, Domain: "new.example"}) {
			t.Errorf("<%s> is rewritten to %+v, want the same local part in new.example", rcpt, steps)
		}
	}
}

// attacks are local parts with characters that are special in an alias list.
var attacks = []string{
	"stranger@ext.example,x", "|/bin/sh -c id,x", ":include:/etc/shadow,x", "/etc/passwd", "../../etc/passwd", "..", "x@ext.example", "x>,<y@ext.example",
	`x"@ext.example, "y`, "x (", "x) y@ext.example (", "a\tb c", "'a b", "@ext.example:x", "#x", ":fail: x", `x\`, ":blackhole:", "x;y", "a|b", "x@[192.0.2.7]",
	"\U000F002C\U000F0040ext.example",
}

// TestUntrustedInputCannotControlRouters checks that an address stays a single address in every expression.
func TestUntrustedInputCannotControlRouters(t *testing.T) {
	s := newInjectionTester(t)
	for _, local := range attacks {
		s.try(t, mail.Address{Local: local, Domain: "old.example"}, local)
	}
	facts := policy.Input{Rcpt: mail.Address{Local: "stranger@ext.example,x", Domain: "old.example"}}
	d := s.table.Route(t.Context(), route.Request{Input: &facts})
	if len(d.Children) != 1 || d.Children[0].Address.String() != `"stranger@ext.example,x"@new.example` {
		t.Errorf("Route() = %+v, want one address with a quoted local part", d)
	}
	facts = policy.Input{Rcpt: mail.Address{Local: "..", Domain: "old.example"}, Size: 9}
	if d := s.table.Route(t.Context(), route.Request{Input: &facts}); d.Kind != route.Fail || d.Reply.Code != 553 {
		t.Errorf("Route() of a parent directory name = %+v, want a 553 failure", d)
	}
}

// FuzzStrangers searches for an address that an expression turns into a second recipient, a command or a file.
func FuzzStrangers(f *testing.F) {
	for _, local := range attacks {
		f.Add(mail.Address{Local: local, Domain: "old.example"}.String(), local)
	}
	s := newInjectionTester(f)
	f.Fuzz(func(t *testing.T, address, login string) {
		rcpt, err := mail.ParseAddress(address)
		if err != nil || rcpt.Domain == "" {
			return
		}
		rcpt.Domain = "old.example" // the domain that the routers handle
		s.try(t, rcpt, login)
	})
}
