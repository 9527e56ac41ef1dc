package webui

import "testing"

func TestLongNamesBreakAtDots(t *testing.T) {
	for name, want := range map[string]string{
		"mx.campus.example":               "mx.campus.example",
		"<maria>@physics.campus.example":  "&lt;maria&gt;<wbr>@physics<wbr>.campus<wbr>.example",
		"to abcdefghijklmnopqrstuvwxyz 1": "to abcdefghijklmnopqrstuvwx<wbr>yz 1",
	} {
		if got := string(withBreakOpportunities(name)); got != want {
			t.Errorf("breakable(%q) = %s, want %s", name, got, want)
		}
	}
}

func TestDomainStandsToTheRight(t *testing.T) {
	if got := withBreakOpportunities("مستخدم@مثال.example"); got != `<span dir="ltr">مستخدم</span><span dir="ltr">@مثال.example</span>` {
		t.Errorf("breakable() = %s, want the local part and the domain in separate left-to-right spans", got)
	}
}
