package header

import "testing"

// The expected results are those of Exim's "verify = header_syntax".
func TestIsAddressList(t *testing.T) {
	for want, values := range map[bool][]string{
		true: {
			``, `a@b`, `a@b,`, `a@b,,c@d`, `"Lee, Ann" <a@b>`, `A. Lee <a@b>`, `undisclosed-recipients:;`, `g: a@b, c@d;`, `g: a@b`, `g:;, a@b`, `g:; a@b`,
			`a..b@c`, `.a@b`, `a.@b`, `a@[1.2.3.4]`, `a@b (x`, `a@b (x (y))`, `(x)`, `"a b"@c`, `<@x,@y:a@b>`, `Jö <a@b>`, `jö@b`, `a\@b@c`, `a . b @ c . d`,
			`Ann<a@b>`, `"a".b@c`, `"" <a@b>`, `a@b-`, `x: <a@b>`,
		},
		false: {
			`<>`, `root`, `Ann <root>`, `a@b c@d`, `a@b; c@d`, `a@b;`, `Lee, Ann <a@b>`,
			`a@b <a@b>`, `undisclosed recipients`, `<a@b`, `a@b>`, `<<a@b>>`, `a@b.`,
			`a@b..c`, `a@-b`, `a@b_c`, `a b@c`, `Ann <a@b> x`, `a@ö.de`, `a@`, `@b`, `<@b>`,
			`@b, a@b`, `a@b@c`, `"x <a@b>`, `[x] <a@b>`, `Ann <>`, `<a@b><c@d>`,
			`<Undisclosed-Recipient:;>`, `a: b: c@d;;`, `a) <a@b>`, `<a@b.>`,
		},
	} {
		for _, value := range values {
			if IsAddressList(value) != want {
				t.Errorf("IsAddressList(%q) = %v, want %v", value, !want, want)
			}
		}
	}
}
