package route

import (
	"context"
	"errors"
	"strings"
	"testing"

	"quorumta/policy"
)

// directory is a lookup table that may block, and so requires a deadline.
type directory map[string]string

func (d directory) Get(ctx context.Context, key string) (string, bool, error) {
	if _, bounded := ctx.Deadline(); !bounded {
		return "", false, errors.New("nothing bounds the question")
	}
	if d[key] == "broken" {
		return "", false, errors.New("the directory is away")
	}
	text, ok := d[key]
	return text, ok, nil
}

func (d directory) Find(ctx context.Context, key string) (string, bool, error) {
	return d.Get(ctx, key)
}
func (directory) MayBlock() bool { return true }

// routerWithExpressions returns a router whose hosts may contain expressions.
func routerWithExpressions(t *testing.T, fallback []string, groups ...[]string) Router {
	t.Helper()
	env, err := policy.New(policy.Names{Lookups: []string{"routes"}})
	if err != nil {
		t.Fatal(err)
	}
	env.Bind(nil, nil, map[string]policy.Table{"routes": directory{
		"x@mx.example": "two.example", "x@direct.example": "smtp:[b.two.example]:26", "x@relay.example": "relay:[b.two.example]",
		"x@several.example": "[b.two.example], [192.0.2.9]:27", "x@fails.example": "error:5.7.1 Not here", "x@waits.example": "retry:4.4.1 Later",
		"x@two.example": "smtp:", "x@box.example": "boxes:bare.example", "x@socket.example": "lmtp:unix:/run/lmtp", "x@local.example": "local:",
		"x@each.example": "smtp:[b.two.example], SMTP:[192.0.2.9]", "x@mixed.example": "smtp:[b.two.example], boxes:[192.0.2.9]",
		"x@inner.example": "relay:lmtp:[b.two.example]", "x@plain.example": "[b.two.example] smtp:[192.0.2.9]",
		"x@colons.example": "relay:[b.two.example]:[192.0.2.9]",
		"x@broken.example": "broken", "x@wrong.example": "[b.two.example", "x@drop.example": "discard:", "x@default.example": ":",
		"url@two.example": "smtp://b.two.example:26", "box@two.example": "boxes://b.two.example", "socket@two.example": "lmtp:///run/dovecot/lmtp",
	}})
	r := Router{Name: "r", Hosts: groups, HostOptions: HostOptions{Fallback: fallback, Templates: HostTemplates{
		Hosts: map[string]*policy.Template{}, Transports: map[string]TransportInfo{"boxes": {Hosts: true, LMTP: true}, "lmtp": {LMTP: true}},
	}}}
	for _, group := range append(groups[:len(groups):len(groups)], fallback) {
		for _, host := range group {
			if !strings.Contains(host, "${") {
				continue
			}
			if r.HostOptions.Templates.Hosts[host], err = env.Template(host); err != nil {
				t.Fatal(err)
			}
		}
	}
	return r
}

func TestHostsFromLookupTables(t *testing.T) {
	const lookup = "${lookups.routes.find(rcpt)}"
	alone := routerWithExpressions(t, nil, []string{lookup})
	tests := []struct {
		rcpt string
		r    Router
		want string
	}{
		{"x@mx.example", alone, "r 0:a.two.example=[2001:db8::1]:25 0:a.two.example=192.0.2.1:25 0:c.two.example=192.0.2.3:25 1:b.two.example=192.0.2.2:25"},
		{"x@direct.example", alone, "r 0:b.two.example=192.0.2.2:26"},
		{"x@relay.example", alone, "r 0:b.two.example=192.0.2.2:25"},
		{"x@several.example", alone, "r 0:b.two.example=192.0.2.2:25 1:192.0.2.9=192.0.2.9:27"},
		{"x@each.example", alone, "r 0:b.two.example=192.0.2.2:25 1:192.0.2.9=192.0.2.9:25"},
		{"x@colons.example", alone, "r 0:b.two.example=192.0.2.2:25 1:192.0.2.9=192.0.2.9:25"},
		{"x@mixed.example", alone, "r defer 451 4.3.5"},
		{"x@inner.example", alone, "r defer 451 4.3.5"},
		{"x@plain.example", alone, "r defer 451 4.3.5"},
		{"x@fails.example", alone, "r fail 550 5.7.1"},
		{"x@waits.example", alone, "r defer 451 4.4.1"},
		{"x@two.example", alone, "r 0:a.two.example=[2001:db8::1]:25 0:a.two.example=192.0.2.1:25 0:c.two.example=192.0.2.3:25 1:b.two.example=192.0.2.2:25"},
		{"x@box.example", alone, "r 0:bare.example=192.0.2.4:24"},
		{"x@socket.example", alone, "r "},
		{"socket@two.example", alone, "r "},
		{"url@two.example", alone, "r defer 451 4.3.5"},
		{"box@two.example", alone, "r defer 451 4.3.5"},
		{"x@local.example", alone, "r defer 451 4.3.5"},
		{"x@broken.example", alone, "r defer 451 4.3.5"},
		{"x@wrong.example", alone, "r defer 451 4.3.5"},
		{"x@drop.example", alone, "nothing"},
		{"x@default.example", alone, "next fail 550 5.3.5"},
		{"x@other.example", alone, "next fail 550 5.3.5"},
		{"x@other.example", routerWithExpressions(t, nil, []string{lookup}, []string{"bare.example"}), "r 0:bare.example=192.0.2.4:25"},
		{
			"x@direct.example", routerWithExpressions(t, nil, []string{lookup}, []string{"bare.example"}),
			"r 0:b.two.example=192.0.2.2:26 1:bare.example=192.0.2.4:25",
		},
		{"x@direct.example", routerWithExpressions(t, nil, []string{lookup, "bare.example"}), "r 0:b.two.example=192.0.2.2:26 0:bare.example=192.0.2.4:25"},
		{
			"x@direct.example", routerWithExpressions(t, []string{lookup}, []string{"bare.example"}),
			"r 0:bare.example=192.0.2.4:25 1:b.two.example=192.0.2.2:26",
		},
		{"x@other.example", routerWithExpressions(t, []string{lookup}, []string{"bare.example"}), "r 0:bare.example=192.0.2.4:25"},
		{"x@fails.example", routerWithExpressions(t, []string{lookup}, []string{"bare.example"}), "r defer 451 4.3.5"},
		{"x@box.example", routerWithExpressions(t, nil, []string{"bare.example"}, []string{lookup}), "r 0:bare.example=192.0.2.4:24"},
		{"x@two.example", routerWithExpressions(t, nil, []string{"[b.${rcpt.domain}]:26"}), "r 0:b.two.example=192.0.2.2:26"},
		{"x@[192.0.2.1]", routerWithExpressions(t, nil, []string{"${rcpt.domain}"}), "r fail 550 5.1.2"},
		{"x@a,b", routerWithExpressions(t, nil, []string{"[${rcpt.domain}]"}), "r fail 550 5.1.2"},
	}
	for _, test := range tests {
		table := table(t, test.r, Router{Name: "next", Hosts: [][]string{{"nowhere.example"}}, HostOptions: HostOptions{NotFound: ActionFail}})
		d := table.Route(t.Context(), Request{Input: facts(test.rcpt)})
		if got := describe(d); got != test.want {
			t.Errorf("%s by %q:\n got %s (%s)\nwant %s", test.rcpt, test.r.Hosts, got, d.Reply.Text, test.want)
		}
	}
}

func TestContentFilterOverridesRouters(t *testing.T) {
	filter := routerWithExpressions(t, nil, []string{"${vars." + policy.FilterVar + "}"})
	o := Options{Resolver: table(t, filter).resolver, Routers: []Router{{Name: "next", Hosts: [][]string{{"bare.example"}}}}, Filter: &filter}
	all, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	for input, want := range map[string]string{
		"": "next 0:bare.example=192.0.2.4:25", "smtp:[127.0.0.1]:10025": "r 0:127.0.0.1=127.0.0.1:10025",
		"smtp-amavis:[127.0.0.1]:10024": "r 0:127.0.0.1=127.0.0.1:10024",
		":":                             "r defer 451 4.3.5", "scan:dummy": "r defer 451 4.3.5",
	} {
		f := facts("x@two.example")
		if input != "" {
			f.Vars = f.Vars.With(policy.FilterVar, input)
		}
		if got := describe(all.Route(t.Context(), Request{Input: f})); got != want {
			t.Errorf("filter %q: Route() = %s, want %s", input, got, want)
		}
	}
}

func TestKeyFollowsHostsAndTransportFromTable(t *testing.T) {
	table := table(t, routerWithExpressions(t, nil, []string{"${lookups.routes.find(rcpt)}"}))
	for rcpt, want := range map[string]string{
		"x@direct.example": "b.two.example:26 smtp try", "x@relay.example": "b.two.example:25 smtp try",
		"x@box.example": "bare.example:24 boxes try", "x@socket.example": "accept lmtp",
	} {
		if got := table.Route(t.Context(), Request{Input: facts(rcpt)}).Target.Key; got != want {
			t.Errorf("%s: key = %q, want %q", rcpt, got, want)
		}
	}
}

func TestEximHostListGetsAdvice(t *testing.T) {
	for text, want := range map[string]bool{
		"a.example:b.example": true, "192.0.2.1:192.0.2.2": true, "host1:host2": true, "a.example : b.example": true,
		"smpt:[192.0.2.1]": false, "local:": false,
	} {
		err := (&Router{Transport: "smtp"}).CheckNextHop(text)
		if err == nil || strings.Contains(err.Error(), "separate hosts with commas") != want {
			t.Errorf("CheckNextHop(%q) = %v, want advice about commas: %v", text, err, want)
		}
	}
}
