package policy

import (
	"testing"

	"quorumta/policy/taint"
)

func TestHeloTestsIgnoreCase(t *testing.T) {
	env, err := New(Names{Lists: map[string][]string{"labs": {"*.Lab.Example"}}, Lookups: []string{"kinds"}})
	if err != nil {
		t.Fatal(err)
	}
	env.Bind(nil, nil, map[string]Table{"kinds": plainTable{"pc1": "Desk"}})
	for expr, want := range map[string]bool{
		`client.helo.endsWith(".lab.example")`:                      true,
		`client.helo.startsWith("PC1.")`:                            true,
		`client.helo.startsWith("PC.")`:                             false,
		`client.helo.contains("Lab") && client.helo.contains(".")`:  true,
		`client.helo.indexOf("Lab") == 4`:                           true,
		`client.helo.matches("^PC[0-9]+[.][a-z]+")`:                 true,
		`matches(client.helo, "^" + "Pc1")`:                         true,
		`client.helo.matches("(?-i)^Pc1")`:                          false,
		`client.helo == "Pc1.Lab.Example"`:                          true,
		`client.helo in ["x", "Pc1.Lab.Example"]`:                   true,
		`client.helo in "x,Pc1.Lab.Example".split(",")`:             true,
		`client.helo in {"Pc1.Lab.Example": 1}`:                     true,
		`{"Pc1.Lab.Example": "Yes"}[client.helo] == "Yes"`:          true,
		`client.helo in lists.labs`:                                 true,
		`client.helo.split(".")[0] == "Pc1"`:                        true,
		`client.helo.split(".")[0] in ["Pc1"]`:                      true,
		`"Lab" in client.helo.split(".")`:                           true,
		`client.helo.split(".").exists(label, label == "Lab")`:      true,
		`["X", "Pc"].exists(start, client.helo.startsWith(start))`:  true,
		`client.helo.upperAscii().startsWith("PC")`:                 true,
		`"at Pc1.Lab.Example".contains(client.helo)`:                true,
		`lookups.kinds.get("pc1") == "desk" && client.helo != "x"`:  false,
		`(client.helo.contains("lab") ? "A" : "B").startsWith("a")`: false,
	} {
		c, err := env.Condition(expr)
		if err != nil {
			t.Errorf("%s: %v", expr, err)
			continue
		}
		for _, helo := range []string{"PC1.LAB.EXAMPLE", "pc1.lab.example"} {
			f := &Input{Helo: helo}
			quick, err := c.Eval(f)
			interpreted, _ := c.eval((*activation)(f))
			if err != nil || quick != want || interpreted != want {
				t.Errorf("%s for %s: %v, interpreted %v (%v), want %v", expr, helo, quick, interpreted, err, want)
			}
		}
	}
}

func TestTemplateKeepsCaseOfHelo(t *testing.T) {
	env, err := New(Names{})
	if err != nil {
		t.Fatal(err)
	}
	text, err := env.Text(`client.helo.startsWith("pc") ? client.helo : "other"`)
	if err != nil {
		t.Fatal(err)
	}
	for _, eval := range []func(*Input) (string, error){text.Eval, text.EvalMarked} {
		if got, err := eval(&Input{Helo: "PC1.Lab"}); err != nil || taint.Unmark(got) != "PC1.Lab" {
			t.Errorf("got %q (%v), want the name as it was sent", got, err)
		}
	}
}
