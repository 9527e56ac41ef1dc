package policy

import (
	"slices"
	"testing"

	"quorumta/mail"
)

func partialFor(t *testing.T) PartialEvaluator {
	t.Helper()
	env, err := NewEnv(nil, map[string][]string{"our-own": {"corp.example"}})
	if err != nil {
		t.Fatal(err)
	}
	return PartialEvaluator{
		Env: env, Input: &Input{Sender: mail.Address{Local: "ann", Domain: "corp.example"}}, KnownVariables: []string{"sender.domain", "message"},
	}
}

func TestPartialCondition(t *testing.T) {
	p := partialFor(t)
	yes, no, either := [2]bool{true, false}, [2]bool{false, true}, [2]bool{true, true}
	for expr, want := range map[string][2]bool{
		``:                                   yes,
		"sender.domain in lists.`our-own`":   yes,
		`sender.domain.endsWith(".example")`: yes,
		`message.report`:                     no,
		`sender.local == "ann"`:              either,
		`sender.endsWith("@corp.example")`:   either,
		`client.login != "" && sender.domain == "other.example"`:     no,
		`client.login != "" && sender.domain == "corp.example"`:      either,
		`!(rcpt.domain == "a" || sender.domain in ["corp.example"])`: no,
		`1 / message.size == 1`:                                      either,
	} {
		if canMatch, canFail := p.EvalCondition(expr); [2]bool{canMatch, canFail} != want {
			t.Errorf("Condition(%s) = %v, %v, want %v", expr, canMatch, canFail, want)
		}
	}
}

func TestPartialText(t *testing.T) {
	p := partialFor(t)
	for _, c := range []struct {
		expr     string
		want     []string
		complete bool
	}{
		{``, []string{""}, true},
		{`"k/" + sender.domain`, []string{"k/corp.example"}, true},
		{`{"corp.example": "a"}[sender.domain]`, []string{"a"}, true},
		{`sender.domain == "other.example" ? "a" : client.login == "x" ? "b" : "c"`, []string{"b", "c"}, true},
		{`client.login == "" ? "a" : client.login`, []string{"a"}, false},
	} {
		if got, complete := p.EvalText(c.expr); !slices.Equal(got, c.want) || complete != c.complete {
			t.Errorf("Text(%s) = %q, %v, want %q, %v", c.expr, got, complete, c.want, c.complete)
		}
	}
}
