package templates

import "testing"

func TestLongNamesBreakAtDots(t *testing.T) {
	for name, want := range map[string]string{
		"mx.campus.example":               "mx.campus.example",
		"<maria>@physics.campus.example":  "&lt;maria&gt;<wbr>@physics<wbr>.campus<wbr>.example",
		"to abcdefghijklmnopqrstuvwxyz 1": "to abcdefghijklmnopqrstuvwx<wbr>yz 1",
	} {
		if got := string(breakable(name)); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestDomainStandsToTheRight(t *testing.T) {
	if got := breakable("مستخدم@مثال.example"); got != `<span dir="ltr">مستخدم</span><span dir="ltr">@مثال.example</span>` {
		t.Error(got)
	}
}
