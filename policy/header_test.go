package policy

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"quorumta/mail"
)

// The variable header requires its group. A missing field is "".
func TestHeaderIgnoresCaseAndIsReadOnDemand(t *testing.T) {
	env := testEnv(t)
	completed := 0
	f := &Input{Login: "x", Header: func() (map[string]string, error) {
		completed++
		return map[string]string{"x-team": "sales", "subject": "Hello"}, nil
	}}
	for expr, want := range map[string]bool{
		`header["X-Team"] == "sales"`:                        true,
		`header["x-team"].startsWith("sa")`:                  true,
		`header["x-other"] == ""`:                            true,
		`"X-TEAM" in header && !("x-other" in header)`:       true,
		`header.subject == "Hello"`:                          true,
		`header.exists(name, header[name] == "Hello")`:       true,
		`header["x-other"] == "sales" || header.size() != 2`: false,
	} {
		c, err := env.Condition(expr, "header")
		if err != nil {
			t.Errorf("Condition(%s): %v", expr, err)
			continue
		}
		if got, err := c.Eval(f); got != want || err != nil {
			t.Errorf("%s: Eval() = %v, %v; want %v", expr, got, err, want)
		}
	}
	completed = 0
	c, err := env.Condition(`client.login == "y" && header["x-team"] == "sales"`, "client", "header")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := c.Eval(f); got || err != nil || completed != 0 {
		t.Errorf("Eval() = %v, %v after %d reads; want false without reading the header", got, err, completed)
	}
	f.Login, f.Header = "y", func() (map[string]string, error) { return nil, errors.New("unreadable") }
	if _, err := c.Eval(f); err == nil || !strings.Contains(err.Error(), "unreadable") {
		t.Errorf("Eval() error = %v, want the error from reading the header", err)
	}
	f.Header = nil
	if got, err := c.Eval(f); got || err != nil {
		t.Errorf("Eval() without a header = %v, %v; want false", got, err)
	}
	for expr, want := range map[string]string{
		`header["x"] == "y"`: "header is not available here",
		`has(header.x)`:      `write "x" in header`,
	} {
		groups := []string{"client", "header"}
		if strings.Contains(want, "not available") {
			groups = nil
		}
		if _, err := env.Condition(expr, groups...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Condition(%s) error = %v, want %q", expr, err, want)
		}
	}
}

// has(x.y) and "y" in x agree, however the map is reached, and a missing key still reads as "".
func TestHasAgreesWithIn(t *testing.T) {
	env := testEnv(t)
	fields := map[string]string{"set": "yes", "empty": ""}
	vars := mail.Vars{}.With("set", "yes").With("empty", "")
	whole := &Input{Vars: vars, Header: func() (map[string]string, error) { return fields, nil }}
	lazy := &Input{Vars: vars, HeaderField: func(name string) (string, bool, error) {
		text, exists := fields[name]
		return text, exists, nil
	}}
	for _, form := range []string{
		`has(vars.KEY)`, `has(.vars.KEY)`, `has(dyn(vars).KEY)`, `[vars].all(m, has(m.KEY))`, `has((client.tls ? header : vars).KEY)`,
		`has([header][0].KEY)`, `has(dyn(header).KEY)`, `has({"set": 1, "empty": 0}.KEY)`, `!(!has(vars.KEY) || client.tls)`,
	} {
		for key, want := range map[string]bool{"set": true, "empty": true, "unset": false} {
			expr := strings.ReplaceAll(form, "KEY", key)
			c, err := env.Condition(expr, "client", "header")
			if err != nil {
				t.Fatalf("Condition(%s): %v", expr, err)
			}
			text, err := env.Text(expr+` ? "true" : "false" + vars.unset`, "client", "header")
			if err != nil {
				t.Fatalf("Text(%s): %v", expr, err)
			}
			for _, f := range []*Input{whole, lazy} {
				if got, err := c.Eval(f); got != want || err != nil {
					t.Errorf("%s = %v, %v; want %v", expr, got, err, want)
				}
				if got, err := text.EvalMarked(f); got != strconv.FormatBool(want) || err != nil {
					t.Errorf("%s in a string = %q, %v; want %v", expr, got, err, want)
				}
			}
		}
	}
	report, err := env.ReportCondition(`has(header.set) && !has(header.unset) && has(vars.set) && !has(vars.unset)`)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := report.Eval(&ReportInput{Input: *whole, Header: fields}); !got || err != nil {
		t.Errorf("in a DSN condition, Eval() = %v, %v; want true", got, err)
	}
}

func TestErrorsSayWhereAVariableIsAvailable(t *testing.T) {
	env := testEnv(t)
	inConnect := func(expr string) error { _, err := env.Condition(expr, "client", "asked"); return err }
	inRewrite := func(expr string) error { _, err := env.AddressCondition(expr); return err }
	inSite := func(expr string) error { _, err := env.SiteCondition(expr); return err }
	for _, x := range []struct {
		compile    func(string) error
		expr, want string
	}{
		{inConnect, `sender.domain == ""`, "you can use only client, nets and lists; it is available in policy.rcpt, "},
		{inConnect, `message.age > duration("1h")`, "it is available in dsn"},
		{inConnect, `message.subject == ""`, "only policy.content rules can use it"},
		{inRewrite, `rcpt.domain == ""`, "rcpt.domain is not available here; it is available in policy.rcpt, "},
		{inRewrite, `message.subject == ""`, "only policy.content rules can use it"},
		{inSite, `header["X"] == ""`, "only policy.content rules and the conditions of routers"},
		{inConnect, `has(client.login)`, `client.login is always defined: compare its value, as in client.login != ""`},
		{inConnect, `has(lists.ours)`, "write VALUE in lists.ours"},
	} {
		if err := x.compile(x.expr); err == nil || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%s: error = %v, want %q", x.expr, err, x.want)
		}
	}
	for _, name := range env.sites.allScopeNames {
		if err := inSite("dyn(" + name + ") == 0"); err != nil && strings.HasSuffix(err.Error(), "available in ") {
			t.Errorf("%s: the error names no place: %v", name, err)
		}
	}
}
