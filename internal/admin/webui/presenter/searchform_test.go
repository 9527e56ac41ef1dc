package presenter

import (
	"net/url"
	"testing"
)

// Submitting the form of a query unchanged gives the same terms.
func TestSearchFormKeepsItsQuery(t *testing.T) {
	for query, rest := range map[string]string{
		"since:yesterday 14:00 to:ann": "since:yesterday 14:00",
		"":                             "", "from:a@x.example to:y.example application:login:bob is:held since:1h": "", `from:"a b" since:wed`: "",
		`"mailbox to:x is full" -is:held to:y.example`: `"mailbox to:x is full" -is:held`, "to: TO:x to:“a b”": "to: TO:x to:“a b”",
	} {
		form := SearchFormOf(query, []string{"shop"})
		sent := url.Values{"q": {form.Rest}}
		for _, f := range form.Fields {
			sent.Set(f.Key, f.Value)
			offered := f.Choices == nil
			for _, c := range f.Choices {
				offered = offered || c.Value == f.Value
			}
			if !offered {
				t.Errorf("%s: the field %s cannot show %q", query, f.Key, f.Value)
			}
		}
		if got, submitted := FormQuery(sent); got != query || !submitted || form.Rest != rest {
			t.Errorf("the form of %q gives %q and has no fields for %q, want %q", query, got, form.Rest, rest)
		}
	}
}
