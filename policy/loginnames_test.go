package policy

import (
	"context"
	"testing"

	"quorumta/mail"
)

// accountTable is a table with exact, unnormalized keys.
type accountTable map[string]string

func (t accountTable) Find(ctx context.Context, key string) (string, bool, error) {
	return t.Get(ctx, key)
}
func (t accountTable) Get(_ context.Context, key string) (string, bool, error) {
	text, ok := t[key]
	return text, ok, nil
}
func (accountTable) MayBlock() bool { return false }

func TestClientLoginMatchesEveryAccountName(t *testing.T) {
	env, err := New(Names{
		Lists:   map[string][]string{"long": {"bob@corp.example"}, "short": {"bob"}, "others": {"bob@other.example", "ann"}},
		Lookups: []string{"long", "short", "others"},
	})
	if err != nil {
		t.Fatal(err)
	}
	env.Bind(nil, nil, map[string]Table{
		"long": accountTable{"bob@corp.example": "REJECT"}, "short": accountTable{"bob": "REJECT"},
		"others": accountTable{"bob@other.example": "REJECT", "ann": "REJECT"},
	})
	both := []string{"bob", "bob@corp.example"}
	for expr, want := range map[string]bool{
		`client.login == "bob"`: true, `client.login == "Bob@Corp.example"`: true, `"bob@corp.example" == client.login`: true,
		`client.login != "bob"`: false, `client.login != "bob@corp.example"`: false,
		`client.login == "bob@other.example"`: false, `client.login != "ann"`: true, `client.login == ""`: false, `client.login != ""`: true,
		`client.login in ["ann", "bob"]`: true, `client.login in ["BOB@corp.example"]`: true, `client.login in ["ann"]`: false,
		`client.login in lists.long`: true, `client.login in lists.short`: true, `client.login in lists.others`: false,
		`client.login in lookups.long`: true, `client.login in lookups.short`: true, `client.login in lookups.others`: false,
		`lookups.long.get(client.login, "") == "REJECT"`: true, `lookups.short.find(client.login) == "REJECT"`: true,
		`lookups.others.get(client.login, "") == ""`:                  true,
		`lookups.long.get([client.ip, client.login], "") == "REJECT"`: true, `lookups.short.find([sender.domain, client.login]) == "REJECT"`: true,
		`sender == client.login`: true, `client.login != sender`: false, `rcpt == client.login`: false,
	} {
		c, err := env.Condition(expr)
		if err != nil {
			t.Fatalf("Condition(%s): %v", expr, err)
		}
		text, err := env.Text(`(` + expr + `) ? "yes" : "no"`)
		if err != nil {
			t.Fatalf("Text(%s): %v", expr, err)
		}
		for _, login := range both {
			f := &Input{
				Login: login, Sender: mail.Address{Local: "bob", Domain: "corp.example"},
				Rcpt: mail.Address{Local: "bob", Domain: "other.example"}, Logins: both,
			}
			if got, err := c.Eval(f); got != want || err != nil {
				t.Errorf("%s for %s: Eval() = %t, %v; want %t", expr, login, got, err, want)
			}
			if got, err := text.Eval(f); (got == "yes") != want || err != nil {
				t.Errorf("%s for %s: Text.Eval() = %s, %v; want yes to be %t", expr, login, got, err, want)
			}
		}
	}
	verdict, err := env.Text(`lookups.long.get(client.login, "none")`)
	if err != nil {
		t.Fatal(err)
	}
	for want, f := range map[string]*Input{"REJECT": {Login: "bob", Fields: Fields{Logins: both}}, "none": {Login: "bob"}} { // without Logins, bob has no other name
		if got, err := verdict.Eval(f); got != want || err != nil {
			t.Errorf("Eval() with logins %v = %q, %v; want %q", f.Logins, got, err, want)
		}
	}
}
