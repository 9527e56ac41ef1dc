package wire

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"quorumta/mail"
)

var now = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// Only clients that were offered FUTURERELEASE can set a hold time (RFC 4865).
func TestFutureReleaseParameters(t *testing.T) {
	offers := Offers{MaxHold: 24 * time.Hour}
	for _, c := range []struct {
		input   string
		refused string // the expected rejection, or "" for none
		release time.Time
	}{
		{"HOLDFOR=1", "", now.Add(time.Second)},
		{"SIZE=10 holdfor=86400", "", now.Add(24 * time.Hour)},
		{"HOLDFOR=86401", "501 5.5.4 Release time", time.Time{}},
		{"HOLDFOR=999999999", "501 5.5.4 Release time", time.Time{}},
		{"HOLDFOR=0", "501 5.5.4 HOLDFOR", time.Time{}},
		{"HOLDFOR=0000000001", "501 5.5.4 HOLDFOR", time.Time{}},
		{"HOLDFOR=-1", "501 5.5.4 HOLDFOR", time.Time{}},
		{"HOLDFOR", "501 5.5.4 HOLDFOR", time.Time{}},
		{"HOLDUNTIL=2026-03-01T18:00:00Z", "", now.Add(6 * time.Hour)},
		{"HOLDUNTIL=2026-03-01T18:00:00.5+01:00", "", now.Add(5*time.Hour + 500*time.Millisecond)},
		{"HOLDUNTIL=2026-03-02T12:00:01Z", "501 5.5.4 Release time", time.Time{}},
		{"HOLDUNTIL=2026-03-01T11:00:00Z", "", now.Add(-time.Hour)},
		{"HOLDUNTIL=2026-02-30T11:00:00Z", "501 5.5.4 HOLDUNTIL", time.Time{}},
		{"HOLDUNTIL=tomorrow", "501 5.5.4 HOLDUNTIL", time.Time{}},
		{"HOLDFOR=1 HOLDUNTIL=2026-03-01T18:00:00Z", "501 5.5.4 Duplicate parameter", time.Time{}},
		{"HOLDFOR=1 HOLDFOR=2", "501 5.5.4 Duplicate parameter", time.Time{}},
		{"HOLDFOREVER=1", "555 5.5.4", time.Time{}},
	} {
		wantReply(t, c.input, offers, c.refused)
		if _, params, refused := ParseMailParameters(c.input, offers, now); refused == nil && !params.ReleaseAt.Equal(c.release) {
			t.Errorf("Mail(%s): Release = %v, want %v", c.input, params.ReleaseAt, c.release)
		}
		if !strings.HasPrefix(c.input, "HOLDFOREVER") {
			wantReply(t, c.input[strings.Index(strings.ToUpper(c.input), "HOLD"):], Offers{}, "555 5.5.4", "501 5.5.4 Duplicate parameter")
		}
	}
	if got := offers.Extensions(now); len(got) != 2 || got[0] != "FUTURERELEASE 86400 2026-03-02T12:00:00Z" || got[1] != "XQUEUEONLY" {
		t.Errorf("Extensions() = %q, want FUTURERELEASE with its limits and XQUEUEONLY", got)
	}
	if got := (Offers{}).Extensions(now); got != nil {
		t.Errorf("Extensions() without offers = %q, want nil", got)
	}
}

// Clients that were offered MT-PRIORITY can set a priority (RFC 6710).
func TestPriority(t *testing.T) {
	offers := Offers{Priority: true}
	for input, want := range map[string]mail.Priority{"MT-PRIORITY=-9": -9, "mt-priority=0": 0, "SIZE=1 MT-PRIORITY=9": 9} {
		if _, params, refused := ParseMailParameters(input, offers, now); refused != nil || params.Priority != want {
			t.Errorf("Mail(%s): Priority = %d, %v; want %d", input, params.Priority, refused, want)
		}
	}
	for _, input := range []string{"MT-PRIORITY=10", "MT-PRIORITY=-10", "MT-PRIORITY=300", "MT-PRIORITY=x", "MT-PRIORITY=+1", "MT-PRIORITY"} {
		wantReply(t, input, offers, "501 5.5.4 MT-PRIORITY")
		wantReply(t, input, Offers{}, "555 5.5.4")
	}
	if got := (Offers{MaxHold: time.Hour, Priority: true}).Extensions(now); len(got) != 3 || got[2] != "MT-PRIORITY" {
		t.Errorf("Extensions() = %q, want MT-PRIORITY as the third", got)
	}
}

// wantReply checks that the client gets one of the given replies.
func wantReply(t *testing.T, input string, offers Offers, want ...string) {
	t.Helper()
	_, _, refused := ParseMailParameters(input, offers, now)
	got := ""
	if refused != nil {
		e := refused.EnhancedCode
		got = fmt.Sprintf("%d %d.%d.%d %s", refused.Code, e[0], e[1], e[2], refused.Message)
	}
	for _, w := range want {
		if got == w || w != "" && strings.HasPrefix(got, w) {
			return
		}
	}
	t.Errorf("%s: %q, want %q", input, got, want)
}

// Clients that were offered DELIVERBY can set a deadline and the action when it passes (RFC 2852).
func TestDeliverByParameter(t *testing.T) {
	offers := Offers{DeliverBy: true, MinDeliverBy: time.Minute, MaxHold: time.Hour}
	in := func(d time.Duration, back, trace bool) mail.DeliverBy {
		return mail.DeliverBy{At: now.Add(d), Return: back, Trace: trace}
	}
	for input, want := range map[string]mail.DeliverBy{
		"BY=120;R":              in(2*time.Minute, true, false),
		"SIZE=1 by=60;rt":       in(time.Minute, true, true),
		"BY=+59;N":              in(59*time.Second, false, false),
		"BY=0;NT":               in(0, false, true),
		"BY=-999999999;N":       in(-999_999_999*time.Second, false, false),
		"BY=120;R HOLDFOR=119":  in(2*time.Minute, true, false),
		"HOLDFOR=119 BY=120;NT": in(2*time.Minute, false, true),
		"BY=-60;N HOLDUNTIL=" + now.Add(-time.Second).Format(time.RFC3339): in(-time.Minute, false, false), // both times passed in transit
	} {
		if _, params, refused := ParseMailParameters(input, offers, now); refused != nil || params.DeliverBy != want {
			t.Errorf("Mail(%s): DeliverBy = %+v, %v; want %+v", input, params.DeliverBy, refused, want)
		}
		wantReply(t, input[strings.Index(strings.ToUpper(input), "BY"):], Offers{}, "555 5.5.4")
	}
	for input, rejection := range map[string]string{
		"BY=59;R":              "555 5.5.4 BY time",
		"BY=0;R":               "501 5.5.4 BY must be",
		"BY=-1;R":              "501 5.5.4 BY must be",
		"BY=1234567890;N":      "501 5.5.4 BY must be",
		"BY=1.5;N":             "501 5.5.4 BY must be",
		"BY=;N":                "501 5.5.4 BY must be",
		"BY=+-1;N":             "501 5.5.4 BY must be",
		"BY=60":                "501 5.5.4 BY must be",
		"BY=60;T":              "501 5.5.4 BY must be",
		"BY=60;RN":             "501 5.5.4 BY must be",
		"BY=60;RTT":            "501 5.5.4 BY must be",
		"BY=60;N BY=61;N":      "501 5.5.4 Duplicate parameter",
		"BY=120;R HOLDFOR=120": "501 5.5.4 BY deadline",
		"HOLDFOR=121 BY=120;R": "501 5.5.4 BY deadline",
		"HOLDFOR=120 BY=120;N": "501 5.5.4 BY deadline",
		"BY=-5;NT HOLDFOR=1":   "501 5.5.4 BY deadline",
		"BY=10;N HOLDUNTIL=" + now.Add(time.Minute).Format(time.RFC3339): "501 5.5.4 BY deadline",
	} {
		wantReply(t, input, offers, rejection)
	}
	if got := offers.Extensions(now); len(got) != 3 || got[2] != "DELIVERBY 60" {
		t.Errorf("Extensions() = %q, want DELIVERBY 60 as the third", got)
	}
	if got := (Offers{DeliverBy: true}).Extensions(now); len(got) != 1 || got[0] != "DELIVERBY" {
		t.Errorf("Extensions() = %q, want only DELIVERBY", got)
	}
}
