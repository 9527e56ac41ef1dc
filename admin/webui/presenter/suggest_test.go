package presenter

import (
	"cmp"
	"slices"
	"strings"
	"testing"
)

func TestSuggest(t *testing.T) {
	names := []string{"maria@campus.example", "Maria@campus.example", "marie@campus.example", "ann@campus.example", "maira@campus.example"}
	for typed, want := range map[string][]string{
		"maira@campus.example":                  {"maria@campus.example", "marie@campus.example"}, // the input itself is not suggested
		"mara@campus.example":                   {"maira@campus.example", "maria@campus.example", "marie@campus.example"},
		"MARIA@campsu.example":                  {"maria@campus.example", "maira@campus.example", "marie@campus.example"},
		"an@x":                                  nil, // too short to guess
		"tom@campus.example":                    nil,
		strings.Repeat("x", 200) + "@x.example": nil,
	} {
		got := Suggest(typed, names)
		if typed == "mara@campus.example" {
			slices.Sort(got)
		}
		if !slices.Equal(got, want) {
			t.Errorf("Suggest(%s) = %q, want %q", typed, got, want)
		}
	}
}

func TestSpokenTimesAreTranslated(t *testing.T) {
	for query, want := range map[string]string{
		"harbour this morning": "harbour today 0:00..12:00", "on Monday afternoon ann": "Monday 12:00..18:00 ann", "ann at about 3:30 PM": "ann 15:30",
		"ann between 9am and 1pm": "ann 9:00..13:00", "ann in the last 2 hours": "ann since:2h", "ann 9:00-10:00": "ann 9:00..10:00",
		"morning@news.example yesterday 9:30": "", "12pm": "12:00", "around 12:00": "12:00", "ann around 12": "ann 12:00", "about 500 invoices": "",
		"since:3 p.m. ann": "since:15:00 ann", "9am-11am": "9:00..11:00", "at 9am this morning": "today 9:00", "3pm@x.example": "",
		`"good morning all" 2pm`: `"good morning all" 14:00`, `subject:"at noon today"  ann`: "",
	} {
		if got := TranslateTimes(query); got != cmp.Or(want, query) {
			t.Errorf("TranslateTimes(%q) = %q, want %q", query, got, want)
		}
	}
}

func TestSuggestionsDropWords(t *testing.T) {
	for _, x := range []struct{ query, kinds, want string }{
		{"jose garcia yesterday 18:00..6:00", "w,w,T", "garcia yesterday 18:00..6:00; jose yesterday 18:00..6:00"},
		{`"a b" x.example -c is:held`, "w,w,w,w", `x.example -c is:held; "a b" -c is:held`},
		{"a 3:50 UTC b", "w,T,w", "3:50 UTC b; a 3:50 UTC"}, {"jose since:2 Jan", "w,T", ""}, {"jose to:ann", "w,w", ""},
	} {
		if got := strings.Join(SuggestShorter(x.query, interpreted(x.kinds)), "; "); got != x.want {
			t.Errorf("SuggestShorter(%q) = %q, want %q", x.query, got, x.want)
		}
	}
	for query, want := range map[string]string{
		"Smith & Sons 3:50": "Smith Sons 3:50", "A + B at 4am": "A B 4:00", "ann 9:00 - 10:00": "ann 9:00..10:00",
		`"a & b" / <> 9:00 .. 10:00`: `"a & b" <> 9:00 .. 10:00`, "&": "", "a  is:x": "",
	} {
		if got := strings.Join(SuggestCorrected(query), "; "); got != want {
			t.Errorf("SuggestCorrected(%q) = %q, want %q", query, got, want)
		}
	}
}
