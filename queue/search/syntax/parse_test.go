package syntax

import (
	"strings"
	"testing"
	"time"
)

// Monday, 21 December, noon, one hour east of Greenwich.
func noon() time.Time {
	return time.Date(2026, 12, 21, 12, 0, 0, 0, time.FixedZone("CET", 3600))
}

func TestParseInfersTermKindFromForm(t *testing.T) {
	for typed, want := range map[string]string{
		"maria@campus.example":       "sender or recipient maria@campus.example",
		"Maria@Campus.Example":       "sender or recipient maria@campus.example",
		"campus.example":             "domain, host or client campus.example",
		"@campus.example":            "domain, host or client campus.example",
		"bücher.example":             "domain, host or client xn--bcher-kva.example",
		"192.0.2.14":                 "domain, host or client 192.0.2.14",
		"2001:db8::1":                "domain, host or client 2001:db8::1",
		"fe80::1":                    "domain, host or client fe80::1",
		"<inv-2217@shop.example>":    "Message-ID inv-2217@shop.example",
		"<>":                         "null sender",
		"06h9agcppr01frnsjry9":       "id 06h9agcppr01frnsjry9",
		"06H9AGCPPR01FRNSJRY9":       "id 06h9agcppr01frnsjry9",
		"4XyZ":                       `local-part, login, subject or reply with "4xyz"`,
		"550":                        `local-part, login, subject or reply with "550"`,
		"5.1.1":                      `local-part, login, subject or reply with "5.1.1"`,
		`"Mailbox  is full!"`:        `subject or reply with "mailbox is full"`,
		"“mailbox is full”":          `subject or reply with "mailbox is full"`,
		`"wed"`:                      `subject or reply with "wed"`,
		"9:30":                       "accepted from 2026-12-21 09:15 to 09:45",
		"12:10":                      "accepted from 2026-12-21 11:55 to 12:25",
		"23:30":                      "accepted from 2026-12-20 23:15 to 23:45",
		"wed":                        "accepted on 2026-12-16",
		"Monday":                     "accepted on 2026-12-21",
		"yesterday":                  "accepted on 2026-12-20",
		"12-16":                      "accepted on 2026-12-16",
		"12-24":                      "accepted on 2025-12-24",
		"02-29":                      "accepted on 2024-02-29",
		"2026-12-16":                 "accepted on 2026-12-16",
		"12-16 14:00..15:00":         "accepted from 2026-12-16 14:00 to 15:00",
		"wed 9:30":                   "accepted from 2026-12-16 09:15 to 09:45",
		"9:30 wed":                   "accepted from 2026-12-16 09:15 to 09:45",
		"12-14..12-16":               "accepted from 2026-12-14 00:00 to 2026-12-17 00:00",
		"12-14 22:00 .. 12-15 6:00":  "accepted from 2026-12-14 22:00 to 2026-12-15 06:00",
		"22:00..2:00":                "accepted from 2026-12-20 22:00 to 2026-12-21 02:00",
		"9:00..":                     "accepted since 2026-12-21 09:00",
		"..12-16":                    "accepted before 2026-12-17 00:00",
		"2026-12-16T08:00:00Z":       "accepted from 2026-12-16 08:45 to 09:15",
		"2026-12-16T9:30":            "accepted from 2026-12-16 09:15 to 09:45",
		"to:maria@campus.example":    "recipient maria@campus.example",
		"From:shop.example":          "sender shop.example",
		"from:<>":                    "null sender",
		`subject:"Invoice 2217"`:     `subject with "invoice 2217"`,
		"reply:4.2.2":                `reply with "4.2.2"`,
		"host:mx1.campus.example.":   "host mx1.campus.example",
		"client:192.0.2.14":          "client 192.0.2.14",
		"login:Lena":                 "login lena",
		"API-key:Shop":               "API key shop",
		"app:shop":                   "application shop",
		"-is:delivered":              "not delivered",
		"app:Login:Ann":              "application login:ann",
		"is:waiting":                 "due",
		"is:in_flight":               "sending",
		"is:in-doubt":                "in doubt",
		`is:"in doubt"`:              "in doubt",
		"since:2d":                   "accepted since 2026-12-19 12:00",
		"since:1h30m":                "accepted since 2026-12-21 10:30",
		"since:9:30":                 "accepted since 2026-12-21 09:30",
		"until:wed":                  "accepted before 2026-12-17 00:00",
		`since:"12-16 14:00"`:        "accepted since 2026-12-16 14:00",
		"until:2026-12-16T14:00":     "accepted before 2026-12-16 14:00",
		"":                           "",
		"  ":                         "",
		"from:shop.example -is:open": "sender shop.example; not open",
		"9:30 maria@campus.example":  "accepted from 2026-12-21 09:15 to 09:45; sender or recipient maria@campus.example",
	} {
		q, err := Parse(typed, noon())
		if got := strings.Join(q.Describe(), "; "); err != nil || got != want {
			t.Errorf("Parse(%s):\n\tgot  %s, %v\n\twant %s", typed, got, err, want)
		}
	}
}

func TestParseErrorsExplainTheProblem(t *testing.T) {
	for typed, want := range map[string]string{
		"form:shop.example":       `unknown search key "form"; did you mean from:?`,
		"sender:a@x.example":      `did you mean from:?`,
		"http://x.example":        `unknown search key "http"`,
		"zzzzzz:1":                `unknown search key "zzzzzz". The keys are to,`,
		"from: shop.example":      "directly after the colon",
		"login:.":                 "it contains no name",
		"from:@":                  "it contains no name",
		"-to:.":                   "it contains no name",
		"application:user:ann":    "is not an application",
		"is:lost":                 "The states are due, deferred",
		"since:soon":              "an age (2d",
		"since:9:30:99":           "invalid time",
		`"mailbox is full`:        "missing closing quotation mark",
		`"!!!"`:                   "no letters or digits",
		"<a@x.example":            `missing the closing ">"`,
		"a@b@c":                   "more than one @",
		"12-16..12-14":            "ends before it begins",
		strings.Repeat("a", 3000): "2000 characters",
		strings.Repeat("a ", 40):  "30 words",
	} {
		if _, err := Parse(typed, noon()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Parse(%.40s) = %v, want an error containing %q", typed, err, want)
		}
	}
}

func TestOnlyWholeWordsMatch(t *testing.T) {
	text := Normalize("452 4.2.2 The user's Mailbox is over quota (4XyZ-1)")
	for words, want := range map[string]bool{
		"mailbox is over": true, "4.2.2": true, "452": true, "4xyz": true, "4xyz 1": true, "user s": true,
		"box": false, "mail": false, "4.2": false, "is full": false, "over quota 4xyz 1 x": false,
	} {
		if ContainsWords(text, words) != want {
			t.Errorf("ContainsWords(%q, %q) = %t, want %t", text, words, !want, want)
		}
	}
	if !IsInDomain("mx1.campus.example", "campus.example") || IsInDomain("oncampus.example", "campus.example") || IsInDomain("x", "") {
		t.Error("IsInDomain() must match subdomains, but neither mere suffixes nor an empty domain")
	}
}

func FuzzParse(f *testing.F) {
	f.Add(`from:shop.example -is:delivered 12-16 14:00..15:00 "mailbox is full" <a@b>`)
	f.Add("..")
	f.Fuzz(func(t *testing.T, typed string) {
		q, err := Parse(typed, noon())
		if err == nil {
			q.Describe()
		}
	})
}

func TestPlainNormalizesText(t *testing.T) {
	for text, want := range map[string]string{
		"452 4.2.2 Mailbox full.": "452 4.2.2 mailbox full",
		"  Re: [x]  ":             "re x",
		"Überweisung 12:30 Uhr!":  "uberweisung 12:30 uhr",
		"…":                       "",
	} {
		if got := string(AppendNormalized([]byte("x "), text)); got != "x "+want {
			t.Errorf("AppendPlain(%q) = %q, want %q", text, got, "x "+want)
		}
	}
}
