package words

import (
	"strings"
	"testing"
	"time"
)

// The words of a time limit are read together or refused, and never as separate terms.
func TestTimeLimitOfSeveralWords(t *testing.T) {
	now := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	const refused = ""
	for text, want := range map[string]string{
		"since:2027-01-01 03:00":                 "accepted since 2027-01-01 03:00",
		"since:2027-01-01 03:00:00+01:00":        "accepted since 2027-01-01 02:00",
		"since:yesterday 22:00 until:today 3:00": "accepted since 2026-12-31 22:00; accepted before 2027-01-01 03:00",
		"since:9:00 wed is:failed":               "accepted since 2026-12-30 09:00; failed",
		"-until:12-30 9:00":                      "not accepted before 2026-12-30 09:00",
		"until:today shop.example":               "accepted before 2027-01-02 00:00; domain, host or client shop.example",
		"since:today 10.20.0.1":                  "accepted since 2027-01-01 00:00; domain, host or client 10.20.0.1",
		"since:today 25:00":                      refused,
		"since:today 3pm":                        refused,
		"since:today 3:00 pm":                    refused,
		"since:today 3:00 UTC":                   refused,
		"since:wed 3:00..4:00":                   refused,
		"since:40000w":                           refused,
	} {
		q, err := Parse(text, now)
		if got := strings.Join(q.Describe(), "; "); got != want || (err != nil) != (want == refused) {
			t.Errorf("Parse(%q) = %q, %v, want %q", text, got, err, want)
		}
	}
}
