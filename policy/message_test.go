package policy

import (
	"testing"

	"quorumta/mail"
)

func TestOneRecipientHasTheCountsOfItsMessage(t *testing.T) {
	env := testEnv(t)
	facts := &MessageInput{Recipients: []mail.Address{{Local: "a", Domain: "x.example"}}, AllRecipients: 3, AllDomains: 2}
	for expr, want := range map[string]bool{
		`size(recipients) == 3 && domains.size() == 2`:                  true,
		`size(recipients) > 1 && "x.example" in domains`:                true,
		`size(recipients) > 1 && "y.example" in domains`:                false,
		`size(recipients) < 2 || "y.example" in domains`:                false,
		`size(domains) > 1 && domains.exists(d, d != "x.example")`:      false,
		`size(recipients) > 1 && recipients.all(r, r.startsWith("a@"))`: true,
		`recipients.filter(r, r.endsWith("@x.example")).size() > 1`:     false,
		`domains == ["x.example", "y.example"]`:                         false,
	} {
		c, err := env.MessageCondition(expr)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := c.Eval(facts); err != nil || got != want {
			t.Errorf("%s = %v, %v, want %v", expr, got, err, want)
		}
	}
}
