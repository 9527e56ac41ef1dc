package presenter

import (
	"testing"
	"time"
)

func TestQueriesAreWordedAsHeadlines(t *testing.T) {
	for query, want := range map[string]string{
		"is:held": "No held messages", "is:in-doubt": "No messages in doubt",
		"is:open to:x.example": "No messages in the queue to x.example", "is:failed since:1d": "No failed messages",
		"maria@x.example": "No messages matching maria@x.example", "9:30 from:a@x.example": "No messages around 9:30 from a@x.example",
		`"mailbox is full" is:open`: `No messages matching "mailbox is full" is:open`,
		"-is:delivered":             "No messages matching -is:delivered", "login:lena host:mx": "No messages matching host:mx from user lena",
		"around 12:00": "No messages matching around 12:00",
		"to:":          "No messages matching to:", "is:held is:due": "No held messages matching is:due",
	} {
		if got := countPhrase(0, query).String(); got != want {
			t.Errorf("countPhrase(0, %s) = %q, want %q", query, got, want)
		}
	}
	if got := countPhrase(1, "is:failed").String() + "; " + countPhrase(2, "is:sending").String() + "; " +
		DescribeQuery("is:due").String(); got != "1 failed message; 2 messages being sent; the messages ready to send" {
		t.Errorf("phrases = %q, want the correct singular, plural and definite forms", got)
	}
}

func TestInterpretationUsesTheTimeFormatOfThePage(t *testing.T) {
	c := Clock{Now: time.Date(2027, 1, 2, 12, 0, 0, 0, time.UTC), Zone: time.FixedZone("CET", 3600)}
	const want = `Searched for: accepted from Fri 8:00 to Fri 9:00; subject with "09:30"`
	if got := describeInterpretation(c, []string{"accepted from 2027-01-01 08:00 to 09:00", `subject with "09:30"`}).String(); got != want {
		t.Errorf("searchedFor() = %q, want %q", got, want)
	}
}

func TestInterpretationNamesDaysAndPartialMatches(t *testing.T) {
	c := Clock{Now: time.Date(2027, 1, 2, 12, 0, 0, 0, time.UTC), Zone: time.UTC}
	const exact = "local-part, login, subject or reply with "
	for term, want := range map[string]string{
		"accepted on 2027-01-02": "accepted on 2 Jan", "on 2026-12-31": "on 31 Dec 2026",
		"accepted from 2027-01-02 00:00 to 12:00": "accepted from 0:00 to 12:00",
		exact + `"smith"`:                         `address, domain, login, application, client, subject or reply with "smith"`,
		exact + `"550"`:                           exact + `"550"`, "not " + exact + `"smith"`: "not " + exact + `"smith"`,
	} {
		if got := describeInterpretation(c, []string{term}).String(); got != "Searched for: "+want {
			t.Errorf("searchedFor(%q) = %q, want %q", term, got, want)
		}
	}
}

func TestInterpretationNamesTheFieldsOnce(t *testing.T) {
	const exact = "local-part, login, subject or reply with "
	const want = `Searched for: address, domain, login, application, client, subject or reply with "smith" and "invoice"; held`
	if got := describeInterpretation(noon(), []string{exact + `"smith"`, "held", exact + `"invoice"`}).String(); got != want {
		t.Errorf("searchedFor() = %q, want %q", got, want)
	}
}
