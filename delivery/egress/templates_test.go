package egress

import (
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
)

// Each user and password gets its own key, and no key contains a password.
func TestLoginExpressionsSeparateDestinations(t *testing.T) {
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	var texts LoginTemplates
	if texts.User, err = env.Template("${vars.user}"); err != nil {
		t.Fatal(err)
	}
	if texts.Password, err = env.Template("${vars.password}"); err != nil {
		t.Fatal(err)
	}
	s := Settings{Logins: []Login{{Templates: &texts}}}
	resolve := func(user, password string) (*Config, error) {
		f := from("corp.example")
		f.Vars = mail.Vars{}.With("user", user).With("password", password)
		return s.Evaluate(f, "m1", Choice{})
	}
	keys := map[string]bool{}
	for _, c := range []struct{ user, password, key string }{
		{"ann", "hush", " auth=0:ann"}, {"bob", "hush", " auth=0:bob"}, {"ann", "hush", " auth=0:ann"}, {"", "hush", ""}, {"ann", "other", " auth=0:ann~"},
	} {
		w, err := resolve(c.user, c.password)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasPrefix(w.Key, c.key) || strings.Contains(w.Key, c.password) || (w.Login == nil) != (c.user == "") {
			t.Errorf("user %q, password %q: got key %q and login %v, want prefix %q and no password", c.user, c.password, w.Key, w.Login, c.key)
		}
		keys[w.Key] = true
		if w.Login == nil {
			continue
		}
		if login, err := w.Login.Credentials(); err != nil || login.User != c.user || login.Password != c.password {
			t.Errorf("user %q, password %q: Credentials() = user %q, %v, want the same credentials", c.user, c.password, login.User, err)
		}
	}
	if len(keys) != 4 {
		t.Errorf("got keys %v, want 4 distinct ones", keys)
	}
	if _, err := resolve("ann", ""); err == nil || !strings.Contains(err.Error(), "user ann: no password") {
		t.Errorf("Evaluate() with an empty password = %v, want an error about the missing password", err)
	}
}
