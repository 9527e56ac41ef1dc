package webui

import (
	"net/url"
	"testing"
)

func TestCSVCellsEscapeFormulas(t *testing.T) {
	for text, want := range map[string]string{
		"=HYPERLINK(\"http://evil.example\")": "'=HYPERLINK(\"http://evil.example\")", "+1": "'+1", "-2+3": "'-2+3", "@SUM(A1)": "'@SUM(A1)",
		"\t=1": "' =1", "  =1": "'  =1", "＝1": "'＝1", "Invoice = 3": "Invoice = 3", "": "", "452 4.2.2 full": "452 4.2.2 full",
		"a;=1+1": "a;'=1+1", `x; "=1+1"`: `x;' "=1+1"`, "a; b": "a; b", "Q3; 5 = 6": "Q3; 5 = 6", "a;-1": "a;'-1", "thanks ;-)": "thanks ;-)",
	} {
		if got := escapeCSVCell(text); got != want {
			t.Errorf("cell(%q) = %q, want %q", text, got, want)
		}
	}
}

// A login redirects only to pages of the web UI.
func TestLoginRedirectsOnlyToLocalPaths(t *testing.T) {
	for to, want := range map[string]string{
		"/message/1?each=1": "/message/1?each=1", "": "/", "https://evil.example/": "/",
		"//evil.example/": "/", "/\\evil.example": "/", "/\t/evil.example": "/", "messages": "/",
	} {
		if got := localPath(to); got != want {
			t.Errorf("localPath(%q) = %q, want %q", to, got, want)
		}
	}
}

// Recipients are edited as a list: a changed line is a replacement.
func TestRecipientsAreEditedAsAList(t *testing.T) {
	for _, x := range []struct{ before, after, want string }{
		{"a@x\nb@x", "a@x\nc@x\n\n", "b@x>c@x"}, {"a@x\nb@x", "b@x", "-a@x"},
		{"a@x", "a@x\r\nb@x\r\nb@x", "+b@x"}, {"a@x", " a@x ", "the recipient list is unchanged"},
		{"ann@x\nbob@x", "bob@x\ncarl@x", "-ann@x+carl@x"},
		{"ann@x\nbob@gmial.example", "bob@gmail.example", "bob@gmial.example>bob@gmail.example-ann@x"},
		{"ann@x\nbbo@x", "bob@x\ncarl@y", "bbo@x>bob@x-ann@x+carl@y"},
		{"ann@x\nbob@x", "carl@y", "-ann@x-bob@x+carl@y"},
		{"u1@x\nu2@x", "u3@x", "-u1@x-u2@x+u3@x"},
	} {
		q, err := parseRecipientEdit("", url.Values{"before": {x.before}, "recipients": {x.after}})
		got := ""
		for _, r := range q.Replace {
			got += r.Old + ">" + r.New
		}
		for _, a := range q.Drop {
			got += "-" + a
		}
		for _, a := range q.Add {
			got += "+" + a
		}
		if err != nil {
			got = err.Error()
		}
		if got != x.want {
			t.Errorf("parseRecipientEdit(%q to %q) = %q, want %q", x.before, x.after, got, x.want)
		}
	}
}
