package config

import (
	"strings"
	"testing"
)

const rewriting = `rewrites:
  - {name: keep, if: 'address.local == "keep"', stop: true}
  - {name: canonical, if: 'address.domain in lists.ours && client.ip in nets.trusted', to: 'address.local + "@new.example"', in: [from, envelope], repeat: true}
  - {name: named, to: '"A <a@b.example>"', in: [reply_to, headers], whole: true}
`

func TestInvalidRewritesAreRejected(t *testing.T) {
	f, err := Load(writeConfig(t, example+rewriting), "")
	if err != nil {
		t.Fatal(err)
	}
	if len(f.Rewrites) != 3 || !f.Rewrites[0].Stop || !f.Rewrites[1].Repeat || f.Rewrites[1].In[1] != "envelope" || !f.Rewrites[2].Whole {
		t.Errorf("Rewrites = %+v, want the 3 configured rules", f.Rewrites)
	}
	for _, c := range []struct{ name, old, new, want string }{
		{"no name", `name: named, `, ``, `"name" is missing`},
		{"twice", `name: named`, `name: keep`, `the name keep is used more than once`},
		{"nothing to do", `, stop: true`, ``, `the key "to" is missing; set "to" to an expression`},
		{"place", `[from, `, `[form, `, `"form" is not a valid value for "in"; did you mean from?`},
		{"recipient", `address.local == "keep"`, `rcpt.local == "keep"`, `rcpt.local is not available here; it is available in policy.rcpt`},
		{"no bool", `address.local == "keep"`, `address.local`, `a boolean is required`},
		{"bare text", `'"A <a@b.example>"'`, `b`, `unknown name b; `},
		{"no text", `'"A <a@b.example>"'`, `message.size`, `a string is required`},
		{"transport", `repeat: true`, `transports: [smpt]`, `unknown transport smpt`},
		{"recipients on their way out", `repeat: true`, `transports: [smtp]`, `can change only headers and the envelope sender`},
		{"misspelt key", `repeat: true`, `repeats: true`, `repeats`},
	} {
		text := example + rewriting
		if !strings.Contains(text, c.old) {
			t.Fatalf("the example has no %q", c.old)
		}
		_, err := Load(writeConfig(t, strings.Replace(text, c.old, c.new, 1)), "")
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got\n%v\nwant\n%s", c.name, err, c.want)
		}
	}
}

func TestInvalidHeaderEditsAreRejected(t *testing.T) {
	for edit, want := range map[string]string{
		`match: ['/^A:(.*)/', '!/b/'], do: replace, text: 'B:$1'`: "",
		`do: keep`:                                       `"match" is missing`,
		`match: ['^A:']`:                                 "/expression/",
		`match: ['/(/']`:                                 "missing closing )",
		`match: [/a/], text: 'B: c'`:                     "has no effect",
		`match: [/a/], do: prepend, text: b`:             "must be a header",
		`match: [/a/], do: replace, text: 'B: $1'`:       "has no group 1",
		`match: [/a/], transports: [smpt]`:               "unknown transport",
		`match: [/a/], if: 'rcpt.local == "postmaster"'`: "rcpt",
	} {
		_, err := Load(writeConfig(t, example+"\nheader_edits: [{name: e, "+edit+"}]\n"), "")
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: Load() = %v, want %q", edit, err, want)
		}
	}
}
