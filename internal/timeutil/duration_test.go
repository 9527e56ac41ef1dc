package timeutil

import (
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"0": 0, "0s": 0, "1w": 7 * day, "1w2d12h": 9*day + 12*time.Hour, "1.5d": 36 * time.Hour, "1d500ms": day + time.Second/2,
		"1d0": day, "1d+1h": 25 * time.Hour, "1d1μs": day + time.Microsecond, "30m1d": day + 30*time.Minute,
		"3 days": 3 * day, "1 hour": time.Hour, "2 h 51 min": 171 * time.Minute, "0.5 s": time.Second / 2, "65535d": 65535 * day,
	} {
		for _, form := range []string{text, want.String()} {
			if got, err := ParseDuration(form); got != want || err != nil {
				t.Errorf("Parse(%q) = %v, %v, want %v", form, got, err, want)
			}
		}
	}
	for _, text := range []string{"", "5", "d", "-1h", "1d-1h", "1M", "1 month", "1h30", "1,5h", "1..2d", "40000w", "15000w15000w"} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("Parse(%q) = %v, want an error", text, got)
		}
	}
}
