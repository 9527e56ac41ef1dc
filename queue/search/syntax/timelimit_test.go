package syntax

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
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
		"since:today 3:00 UTC":                   "accepted since 2027-01-01 03:00",
		"since:today 3:00 PST":                   refused,
		"since:today 3:00 -05:00":                refused,
		"today 3:00 pm":                          refused,
		"since:1h 30m":                           "accepted since 2027-01-01 10:30",
		"since:2 days ago":                       "accepted since 2026-12-30 12:00",
		"until:0s":                               "accepted before 2027-01-01 12:00",
		"since:yesterday 9:00 until:10:00":       refused,
		"until:10:00 since:wed":                  refused,
		"yesterday until:10:00 UTC":              refused,
		"since:yesterday 9:00 -since:10:00":      refused,
		"since:yesterday 9:00 ..10:00":           refused,
		"since:11:00 until:13:00":                refused,
		"since:9:00 until:yesterday 10:00":       refused,
		"since:yesterday 22:00 until:3:00":       "accepted since 2026-12-31 22:00; accepted before 2027-01-01 03:00",
		"since:14:00 until:15:00":                "accepted since 2026-12-31 14:00; accepted before 2026-12-31 15:00",
		"since:3d until:9:00":                    "accepted since 2026-12-29 12:00; accepted before 2027-01-01 09:00",
		"since:wed 3:00..4:00":                   refused,
		"since:40000w":                           refused,
	} {
		q, err := Parse(text, now)
		if got := strings.Join(q.Describe(), "; "); got != want || (err != nil) != (want == refused) {
			t.Errorf("Parse(%q) = %q, %v, want %q", text, got, err, want)
		}
	}
}

func TestPrintedTimesAreValidInput(t *testing.T) {
	for _, name := range []string{"UTC", "Europe/Berlin", "America/Sao_Paulo", "Asia/Kathmandu", "Australia/Sydney"} {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		now := time.Date(2027, 1, 1, 12, 0, 0, 0, zone)
		check := func(at time.Time, layouts ...string) {
			for _, layout := range layouts {
				text := "since:" + at.Format(layout)
				if q, err := Parse(text+" invoice", now); err != nil || len(q.Terms) != 2 || !q.Terms[0].From.Equal(at) {
					t.Errorf("in %s, Parse(%q) = %q, %v", name, text, q.Describe(), err)
				}
			}
		}
		repeatedHour := time.Date(2026, 10, 25, 0, 30, 0, 0, time.UTC) // in Berlin
		for _, at := range []time.Time{now, now.AddDate(0, -6, 0), repeatedHour, repeatedHour.Add(time.Hour)} {
			for _, at := range []time.Time{at.UTC(), at.In(zone)} {
				check(at, time.RFC3339, "2006-01-02 15:04 MST", "2006-01-02 15:04:05 MST")
				text := at.Format("2006-01-02 15:04 MST")
				if q, err := Parse(text, now); err != nil || len(q.Terms) != 1 || !q.Terms[0].From.Equal(at.Add(-timeTolerance)) {
					t.Errorf("in %s, Parse(%q) = %q, %v", name, text, q.Describe(), err)
				}
			}
		}
		check(now.AddDate(0, -1, 0), time.DateTime, "Mon Jan _2 15:04:05", "2 Jan 15:04", "2 Jan 2006 15:04")
		check(now.Add(-time.Hour), time.TimeOnly, "15:04:05.000", "15:04 MST")
		check(now.Add(-time.Millisecond), time.RFC3339Nano)
	}
}
