package route

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
)

// discardTransports declares the transport "nowhere", which drops all mail.
var discardTransports = HostOptions{Templates: HostTemplates{Transports: map[string]TransportInfo{"nowhere": {Discards: true}}}}

// applicationTable returns a table with the settings of some applications.
func applicationTable(t *testing.T, applications Applications, routers ...Router) *Table {
	t.Helper()
	filter := Router{Name: "filter", Hosts: [][]string{{"192.0.2.99"}}}
	routes, err := New(Options{Hostname: "relay.corp.example", Resolver: world(), Routers: routers, Applications: applications, Filter: &filter})
	if err != nil {
		t.Fatal(err)
	}
	return routes
}

// requestFor returns a request for an application's mail to an address.
func requestFor(t *testing.T, application, to string) Request {
	t.Helper()
	address, err := mail.ParseAddress(to)
	if err != nil {
		t.Fatal(err)
	}
	return Request{Input: &policy.Input{Application: mail.NamedApplication(application), Rcpt: address}}
}

// followRoutes follows a request through all expansions, and describes the distinct results.
func followRoutes(t *testing.T, routes *Table, q Request) string {
	t.Helper()
	d := routes.Route(t.Context(), q)
	if d.Kind != Expand || len(d.Children) == 0 {
		return fmt.Sprintf("%s %s by %s", q.Input.Rcpt, verdictNames[d.Kind], d.Router)
	}
	var results []string
	for _, c := range d.Children {
		input := *q.Input
		input.Rcpt = c.Address
		child := q
		child.Input = &input
		child.Item = c.Item
		child.Ancestors = append([]Ancestor{{q.Input.Rcpt, d.Router}}, q.Ancestors...)
		results = append(results, followRoutes(t, routes, child))
	}
	return strings.Join(slices.Compact(results), ", ")
}

// aliasRouter returns a router that redirects a local-part to a list of items.
func aliasRouter(t *testing.T, local, items string) Router {
	t.Helper()
	redirect := &Redirect{Data: text(t, fmt.Sprintf("%q", items)), Commands: "pipe"}
	return Router{Name: local, If: condition(t, fmt.Sprintf("rcpt.local == %q", local)), Redirect: redirect}
}

func TestApplicationRouterReplacesOnlyTheCatchAll(t *testing.T) {
	hosts := [][]string{{"192.0.2.1"}}
	earlier := []Router{
		aliasRouter(t, "team", "ann@x.example"),
		{Name: "partner", If: condition(t, `rcpt.domain == "partner.example"`), Hosts: hosts},
		{Name: "lists", Affix: Affix{Prefixes: []string{"list-"}}, Hosts: hosts},
	}
	withCatchAll := applicationTable(t, Applications{Routers: map[string]string{"billing": "ses", "crm": "partner", "shop": "picky", "wiki": "rest"}},
		slices.Concat(earlier, []Router{
			{Name: "rest", Hosts: hosts},
			{Name: "ses", Hosts: hosts},
			{Name: "picky", If: condition(t, `rcpt.local == "ann"`), Hosts: hosts},
		})...)
	without := applicationTable(t, Applications{Routers: map[string]string{"crm": "partner"}}, earlier...)
	rejecting := applicationTable(t, Applications{Routers: map[string]string{"billing": "ses"}},
		Router{Name: "closed", Redirect: &Redirect{Data: text(t, `":fail: no route"`)}}, Router{Name: "ses", Hosts: hosts})
	for _, x := range []struct {
		routes                *Table
		application, to, want string
	}{
		{withCatchAll, "billing", "bob@x.example", "bob@x.example accepted by ses"},
		{withCatchAll, "billing", "team@x.example", "ann@x.example accepted by ses"},
		{withCatchAll, "billing", "bob@partner.example", "bob@partner.example accepted by partner"},
		{withCatchAll, "billing", "list-a@x.example", "list-a@x.example accepted by lists"},
		{withCatchAll, "other", "bob@x.example", "bob@x.example accepted by rest"},
		{withCatchAll, "wiki", "bob@x.example", "bob@x.example accepted by rest"},
		{withCatchAll, "crm", "bob@x.example", "bob@x.example accepted by partner"},
		{withCatchAll, "shop", "ann@x.example", "ann@x.example accepted by picky"},
		{withCatchAll, "shop", "bob@x.example", "bob@x.example accepted by rest"},
		{without, "crm", "bob@x.example", "bob@x.example accepted by partner"},
		{without, "other", "bob@x.example", "bob@x.example failed by "},
		{rejecting, "billing", "bob@x.example", "bob@x.example accepted by ses"},
		{rejecting, "other", "bob@x.example", "bob@x.example failed by closed"},
	} {
		if got := followRoutes(t, x.routes, requestFor(t, x.application, x.to)); got != x.want {
			t.Errorf("mail of %s to %s: got %q, want %q", x.application, x.to, got, x.want)
		}
	}
	bounce := requestFor(t, "billing", "bob@x.example")
	bounce.Input.IsDSN = true
	login := requestFor(t, "billing", "bob@x.example")
	login.Input.Application = mail.LoginApplication("billing")
	for _, q := range []Request{bounce, login} {
		if d := withCatchAll.Route(t.Context(), q); d.Router != "rest" {
			t.Errorf("Route(%+v) uses router %s, want rest", q.Input, d.Router)
		}
	}
}

func TestSandboxActsOnFinalRecipients(t *testing.T) {
	copying := aliasRouter(t, "copied", "archive@outside.example, archive@qa.example")
	copying.Redirect.Unseen = true
	routes := applicationTable(t, Applications{},
		aliasRouter(t, "team", "ann@corp.example, bob@customer.example"),
		aliasRouter(t, "former", "ann@corp.example"),
		aliasRouter(t, "script", "|run"),
		aliasRouter(t, "testers", "lena@qa.example, bob@customer.example"),
		aliasRouter(t, "gone", ":fail: left"),
		copying,
		Router{Name: "mirror", If: condition(t, `rcpt.local == "mirrored"`), Hosts: [][]string{{"192.0.2.2"}}, Flow: Flow{Unseen: true}},
		Router{Name: "drop", If: condition(t, `rcpt.local == "void"`), Accept: "nowhere", HostOptions: discardTransports},
		Router{Name: "box", If: condition(t, `rcpt.local == "local"`), Accept: "maildir"},
		Router{Name: "internet", If: condition(t, `rcpt.domain == "missing.example"`), MX: true},
		Router{Name: "rest", If: condition(t, `rcpt.domain != "unrouted.example"`), Hosts: [][]string{{"192.0.2.1"}}},
	)
	const qa = "qa@qa.example accepted by rest"
	rerouted := func(q *Request) { q.OverrideHosts = []string{"192.0.2.9"} }
	filtered := func(q *Request) { q.Input.Vars = q.Input.Vars.With(policy.FilterVar, "x") }
	for _, x := range []struct {
		to     string
		change func(*Request)
		want   string
	}{
		{"bob@customer.example", nil, qa},
		{"bob@missing.example", nil, qa},
		{"bob@unrouted.example", nil, qa},
		{"bob@sub.corp.example", nil, qa},
		{"bob%customer.example@corp.example", nil, qa},
		{"local@customer.example", nil, qa},
		{"script@customer.example", nil, qa},
		{"mirrored@customer.example", nil, qa},
		{"lena@qa.example", nil, qa},
		{"qa@qa.example", nil, qa},
		{"ann@CORP.example", nil, "ann@corp.example accepted by rest"},
		{"ann@bücher.example", nil, "ann@bücher.example accepted by rest"},
		{"script@corp.example", nil, "script@corp.example accepted by script"},
		{"team@corp.example", nil, "ann@corp.example accepted by rest, " + qa},
		{"former@customer.example", nil, "ann@corp.example accepted by rest"},
		{"gone@customer.example", nil, "gone@customer.example failed by gone"},
		{"void@customer.example", nil, "void@customer.example accepted by drop"},
		{"copied@customer.example", nil, "archive@outside.example expanded by (sandbox), archive@qa.example expanded by (sandbox), " + qa},
		{"bob@customer.example", func(q *Request) { q.Copy = true }, "bob@customer.example expanded by (sandbox)"},
		{"bob@customer.example", func(q *Request) { q.Sandbox.To = mail.Address{} }, "bob@customer.example expanded by (sandbox)"},
		{
			"bob@customer.example", func(q *Request) { q.Sandbox.To.Local = "testers" },
			"lena@qa.example accepted by rest, bob@customer.example expanded by (sandbox)",
		},
		{"bob@customer.example", rerouted, "qa@qa.example accepted by rerouted"},
		{"bob@customer.example", filtered, "qa@qa.example accepted by filter"},
		{"team@corp.example", filtered, "ann@corp.example accepted by filter, qa@qa.example accepted by filter"},
	} {
		q := requestFor(t, "staging", x.to)
		q.Sandbox = &event.Sandbox{
			Application: "staging", To: mail.Address{Local: "qa", Domain: "qa.example"}, Except: []string{"corp.example", "xn--bcher-kva.example"},
		}
		if x.change != nil {
			x.change(&q)
		}
		if got := followRoutes(t, routes, q); got != x.want {
			t.Errorf("mail to %s: got %q, want %q", x.to, got, x.want)
		}
	}
}

// Editing a sandbox never lets queued mail out.
func TestStoredAndConfiguredSandboxesBothHold(t *testing.T) {
	configured := &event.Sandbox{
		Application: "staging", To: mail.Address{Local: "new", Domain: "qa.example"}, Except: []string{"both.example", "added.example"},
	}
	stored := &event.Sandbox{Application: "staging", To: mail.Address{Local: "old", Domain: "qa.example"}, Except: []string{"both.example", "removed.example"}}
	routes := applicationTable(t, Applications{Sandbox: func(*policy.Input) *event.Sandbox { return configured }},
		Router{Name: "rest", Hosts: [][]string{{"192.0.2.1"}}})
	for to, want := range map[string]string{
		"a@both.example": "a@both.example", "a@added.example": "new@qa.example", "a@removed.example": "new@qa.example", "old@qa.example": "new@qa.example",
	} {
		q := requestFor(t, "staging", to)
		q.Sandbox = stored
		if got := followRoutes(t, routes, q); got != want+" accepted by rest" {
			t.Errorf("mail to %s: got %q, want %s", to, got, want)
		}
	}
}

func TestRerouteNeverOverridesADiscard(t *testing.T) {
	routes := applicationTable(t, Applications{},
		aliasRouter(t, "team", "ann@x.example, void@x.example"),
		aliasRouter(t, "kept", "ann@x.example"),
		aliasRouter(t, "hole", ":blackhole:"),
		Router{
			Name: "drop", If: condition(t, `rcpt.local == "void" || (rcpt.local == "unknown" && int(rcpt.domain) > 0)`), Accept: "nowhere",
			HostOptions: discardTransports,
		},
		Router{Name: "rest", If: condition(t, `rcpt.local != "broken" || int(rcpt.domain) > 0`), Hosts: [][]string{{"192.0.2.1"}}},
	)
	for to, want := range map[string]string{
		"void@x.example":    "void@x.example accepted by drop",
		"hole@x.example":    "hole@x.example expanded by hole",
		"team@x.example":    "ann@x.example accepted by rerouted, void@x.example accepted by drop",
		"unknown@x.example": "unknown@x.example deferred by drop",
		"kept@x.example":    "ann@x.example accepted by rerouted",
		"broken@x.example":  "broken@x.example accepted by rerouted",
	} {
		q := requestFor(t, "staging", to)
		q.OverrideHosts = []string{"192.0.2.9"}
		if got := followRoutes(t, routes, q); got != want {
			t.Errorf("mail to %s: got %q, want %q", to, got, want)
		}
		if got := routes.Locate(t.Context(), q).Router; (got == OverrideName) != (want == to+" accepted by rerouted") {
			t.Errorf("Locate(%s) names router %q, but the route is %q", to, got, want)
		}
	}
}
