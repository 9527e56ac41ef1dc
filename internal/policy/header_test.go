package policy

import (
	"errors"
	"strings"
	"testing"
)

// The variable header requires its group. A missing field is "".
func TestHeaderIgnoresCaseAndIsReadOnDemand(t *testing.T) {
	env := testEnv(t)
	completed := 0
	f := &Facts{Login: "x", Fields: Fields{Header: func() (map[string]string, error) {
		completed++
		return map[string]string{"x-team": "sales", "subject": "Hello"}, nil
	}}}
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
