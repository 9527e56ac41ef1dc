package syntax

import (
	"strings"
	"testing"
	"time"
)

func TestDateWithAMonthNameIsATerm(t *testing.T) {
	now := time.Date(2027, 1, 20, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"to:anna 5 Jan": "recipient anna; accepted on 2027-01-05", "28 dec to:anna": "accepted on 2026-12-28; recipient anna",
		"5 Jan 2026": "accepted on 2026-01-05", "5 Jan 9:00..10:00": "accepted from 2027-01-05 09:00 to 10:00", "-5 Jan": "not accepted on 2027-01-05",
		`"5 Jan"`: `subject or reply with "5 jan"`, "jan": `local-part, login, subject or reply with "jan"`,
	} {
		q, err := Parse(text, now)
		if got := strings.Join(q.Describe(), "; "); err != nil || got != want {
			t.Errorf("Parse(%s) = %s, %v, want %s", text, got, err, want)
		}
	}
}
