package presenter

import (
	"net/url"
	"slices"
	"strings"
	"testing"
)

// Submitting the form of a query unchanged gives the same terms.
func TestSearchFormKeepsItsQuery(t *testing.T) {
	for query, rest := range map[string]string{
		"since:yesterday 14:00 to:ann": "since:yesterday 14:00",
		"":                             "", "from:a@x.example to:y.example application:login:bob is:held since:1h": "", `from:"a b" since:wed`: "",
		`"mailbox to:x is full" -is:held to:y.example`: `"mailbox to:x is full" -is:held`, "to: TO:x to:“a b”": "to: TO:x to:“a b”",
	} {
		form := NewSearchForm(query, nil, []string{"shop"})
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

// interpreted returns an interpretation with a time for each T in kinds, and a word for each w.
func interpreted(kinds string) []string {
	text := strings.NewReplacer("T", "accepted since 2027-01-01 18:00", "w", "recipient ann").Replace(kinds)
	return strings.Split(text, ",")
}

func TestTimeFieldHoldsThePeriod(t *testing.T) {
	for _, x := range []struct{ query, kinds, shown, rest string }{
		{"ann yesterday 18:00..6:00", "w,T", "yesterday 18:00..6:00", "ann"}, {"ann since:1h", "w,T", "Last hour", "ann"},
		{"since:2d until:1d", "T,T", "since:2d until:1d", ""}, {"ann", "w", "Any time", "ann"},
		{"today ann 9:00", "T,w,T", "As in the search", "today ann 9:00"},
	} {
		form := NewSearchForm(x.query, interpreted(x.kinds), nil)
		field := form.Fields[len(form.Fields)-1]
		got, _ := FormQuery(url.Values{"q": {form.Rest}, "since": {field.Value}})
		if got != x.query || form.Rest != x.rest || !slices.Contains(field.Choices, Choice{field.Value, x.shown}) {
			t.Errorf("the form has %+v and the rest %q, and gives %q, want %+v", field, form.Rest, got, x)
		}
	}
}
