package policy

import (
	"context"
	"strings"
	"testing"
	"time"
)

func TestLoginText(t *testing.T) {
	env, err := NewEnv(nil, map[string][]string{"staff": {"ann@corp.example", "bob"}})
	if err != nil {
		t.Fatal(err)
	}
	for expr, want := range map[string]string{
		`login`: "ann@corp.example bob", `login.local + "|" + login.domain`: "ann|corp.example bob|",
		`login in lists.staff ? "yes" : "no"`: "yes yes", `login.split("@")[0]`: "ann bob",
	} {
		x, err := env.LoginText(expr)
		if err != nil {
			t.Errorf("LoginText(%s): %v", expr, err)
			continue
		}
		var got []string
		for _, login := range []string{"ann@corp.example", "bob"} {
			text, err := x.Eval(&Input{Login: login})
			if err != nil {
				t.Errorf("%s: Eval(): %v", expr, err)
			}
			got = append(got, text)
		}
		if text := strings.Join(got, " "); text != want {
			t.Errorf("%s: Eval() = %q, want %q", expr, text, want)
		}
	}
	for expr, want := range map[string]string{
		"": "", "logni": "login", "sender.local": "login", "login == login": "a string is required", "client.login": "login",
	} {
		if _, err := env.LoginText(expr); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("LoginText(%s) error = %v, want %q", expr, err, want)
		}
	}
	if _, err := env.Text("login"); err == nil {
		t.Error("Text(login) succeeded, want an error outside login expressions")
	}
}

func TestLoginTextQueriesSlowTables(t *testing.T) {
	w := newWorld(t)
	x, err := w.env.LoginText(`lookups.slow.get(login, "none") + lookups.fast.find("@" + login.domain)`)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	facts := Input{Login: "boss@corp.example", Queries: NewQueryCache(ctx, time.Minute, nil)}
	if got, err := x.Eval(&facts); got != "yes" || err != nil {
		t.Errorf("Eval() = %q, %v; want yes", got, err)
	}
	w.table.err = context.Canceled
	cancel()
	facts.Queries = NewQueryCache(ctx, time.Minute, nil)
	if got, err := x.Eval(&facts); got != "" || err == nil {
		t.Errorf("Eval() after cancellation = %q, %v; want an error", got, err)
	}
}
