package table

import "testing"

func TestIgnoredPartOfALineIsReported(t *testing.T) {
	for _, c := range []struct {
		o               Options
		first           string
		reported, quiet []string
	}{
		{
			Options{Form: Nets, SingleLine: true}, "10.9.0.1",
			[]string{
				"192.0.2.0 255.255.255.0", "192.0.2.0 /24", "192.0.2.0\t24", "192.0.2.1 - 192.0.2.20",
				"192.0.2.1 192.0.2.9", "192.0.2.1:25", "192.0.2.1 REJECT",
				"2001:db8:: /32", "fe80::1%eth0", "192.0.2.0,24", "192.0.2.1,office,192.0.2.2",
			},
			[]string{"192.0.2.0/24 # office", "192.0.2.0/24 ; SBL1", "192.0.2.0/24 OK", "192.0.2.0/24,US,US-CA,Los Angeles,90001", "192.0.2.1,,,,"},
		},
		{Options{Form: Nets, SingleLine: true}, "!10.9.0.1", []string{"192.0.2.0 255.255.255.0", "!192.0.2.1 192.0.2.2"}, []string{"192.0.2.0/24 # office"}},
		{
			Options{SingleLine: true}, "a.example",
			[]string{
				"Ann Miller <ann@b.example>", "Ann\tann@b.example", "b.example c.example",
				"mailto:ann@b.example", "ann@b.example Ann", "b.example#old", "http://b.example/",
			},
			[]string{"b.example # ours", "b.example RELAY", "b.example:", `"Ann Miller"`, "a.b#c@b.example", "<ann@b.example>"},
		},
		{
			Options{Form: Nets}, "10.9.0.1 OK",
			[]string{"192.0.2.0 255.255.255.0 REJECT", "192.0.2.1 - 192.0.2.9 REJECT"}, []string{"192.0.2.1 192.0.2.9", "192.0.2.1 REJECT go away"},
		},
		{Options{}, "a OK", []string{"192.0.2.0 /24 REJECT"}, []string{"a.example /24", "192.0.2.1 500", "192.0.2.1 /var/mail/x"}},
	} {
		for want, lines := range [][]string{c.quiet, c.reported} {
			for _, line := range lines {
				if warnings := open(t, c.first+"\n"+line+"\n", c.o).Warnings(); len(warnings) != want || want == 1 && warnings[0].Line != 2 {
					t.Errorf("%+v: %q gives the warnings %v, want %d", c.o, line, warnings, want)
				}
			}
		}
	}
}

func TestUnreachableNetworkInAFileWithConditionsIsReported(t *testing.T) {
	for _, c := range []struct {
		text         string
		inSet, inMap int
	}{
		{"10.0.0.0/24\n!10.0.0.7\n", 1, 0},
		{"10.0.0.7\n!10.0.0.7\n", 1, 0},
		{"!2001:db8::/32\n2001:db8::1\n", 1, 0},
		{"!10.0.0.7\n10.0.0.0/24\n10.0.0.8\n", 0, 1},
		{"!10.0.0.0/28\n10.0.0.0/24\n!10.0.0.7\n", 0, 0},
		{"if 10.0.0.128/25\n10.0.0.0/24\nendif\n!10.0.0.7\n10.0.0.8\n", 0, 0},
	} {
		for single, want := range map[bool]int{true: c.inSet, false: c.inMap} {
			if warnings := open(t, c.text, Options{Form: Nets, SingleLine: single}).Warnings(); len(warnings) != want {
				t.Errorf("%q as a set (%v) gives the warnings %v, want %d", c.text, single, warnings, want)
			}
		}
	}
}
