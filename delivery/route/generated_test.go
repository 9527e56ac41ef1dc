package route

import (
	"errors"
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
)

func TestGeneratedMailIsRewrittenOnce(t *testing.T) {
	rewrite := func(_ *policy.Input, a mail.Address) (mail.Address, []string, error) {
		switch a.Domain {
		case "broken.example":
			return a, nil, errors.New("the table is unavailable")
		case "else.example":
			a.Local += "-qa"
		}
		return a, []string{"catch"}, nil
	}
	table, err := New(Options{Rewrite: rewrite, Routers: []Router{
		{Name: "bounces", If: condition(t, "message.report"), Redirect: &Redirect{Data: text(t, "rcpt.address"), Rewrite: rewrite}},
		{Name: "box", Accept: "maildir"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	bounce := func(local, domain string) *policy.Input {
		return &policy.Input{IsDSN: true, Rcpt: mail.Address{Local: local, Domain: domain}}
	}
	customer := bounce("ann", "else.example")
	for name, test := range map[string]struct {
		Request
		kind Kind
		want string
	}{
		"bounce":   {Request{Input: customer}, Expand, "(rewrites) into ann-qa@else.example"},
		"rerouted": {Request{Input: customer, OverrideHosts: []string{"192.0.2.1"}}, Expand, "(rewrites) into ann-qa@else.example"},
		"its result": {
			Request{Input: bounce("ann-qa", "else.example"), Ancestors: []Ancestor{{customer.Rcpt, rewriteStep}}}, Expand, "bounces into ann-qa@else.example",
		},
		"no match":      {Request{Input: bounce("ann", "corp.example")}, Expand, "bounces into ann@corp.example"},
		"failing rule":  {Request{Input: bounce("ann", "broken.example")}, Defer, "unavailable"},
		"client's mail": {Request{Input: &policy.Input{Rcpt: customer.Rcpt}}, Deliver, "maildir"},
	} {
		if d := table.Route(t.Context(), test.Request); d.Kind != test.kind || !strings.Contains(formatDecision(d), test.want) {
			t.Errorf("%s: got %s, want %s", name, formatDecision(d), test.want)
		}
	}
}
