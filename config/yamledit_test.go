package config

import "testing"

func TestOtherSectionsKeepTheirText(t *testing.T) {
	const before, after = "node:   n1      # aligned\n", "\n# about keep\nkeep: {history:   7d}\n"
	const a, b = "  - {name: a}\n", "  - {name: b, key: '\"k\"'}\n"
	for section, want := range map[string]string{
		"dkim:\n" + a:              "dkim:\n" + a + b,
		"dkim:\r\n- {name: a}\r\n": "dkim:\n" + a + b,
		"dkim: [{name: a}]\n":      "dkim:\n" + a + b,
		"dkim: []\n":               "dkim:\n" + b,
		"dkim:\n":                  "dkim:\n" + b,
		"dkim:\n  # why\n" + a:     "dkim:\n  # why\n" + a + b,
	} {
		got, err := AppendEntry([]byte(before+section+after), "dkim", `{name: b, key: '"k"'}`)
		if err != nil || string(got) != before+want+after {
			t.Errorf("Append to %q = %q, %v; want the section %q", section, got, err, want)
		}
	}
	added, err := AppendEntry([]byte("node: n1"), "dkim", "{name: a}")
	if err != nil || string(added) != "node: n1\ndkim:\n"+a {
		t.Fatalf("Append without a section = %q, %v", added, err)
	}
	if got, err := RemoveEntry(added, "dkim", "a"); err != nil || string(got) != "node: n1\n" {
		t.Errorf("Remove of the last entry = %q, %v; want no section", got, err)
	}
	if got, err := RemoveEntry(added, "dkim", "b"); err == nil {
		t.Errorf("Remove of a missing entry = %q, want an error", got)
	}
	for _, text := range []string{"", `{"node": "n1"}`, "dkim: x\n", "a: [\n"} {
		if got, err := AppendEntry([]byte(text), "dkim", "{name: a}"); err == nil {
			t.Errorf("Append to %q = %q, want an error", text, got)
		}
	}
}
