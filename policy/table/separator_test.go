package table

import "testing"

// A line with columns separated by commas or semicolons is reported. Other uses of these characters are valid.
func TestSpreadsheetLinesAreReported(t *testing.T) {
	for _, c := range []struct {
		o              Options
		invalid, valid []string
	}{
		{
			Options{},
			[]string{
				"a.example,smtp:[b]", "a.example;OK", "a.example, REJECT no", "a.example ; OK", `"a.example","OK"`, `"a b"@c,OK`, `"a.example,OK"`, ",,", ";",
			},
			[]string{"a.example b, c; d", "a.example:b,c", `"a,b" OK`, `"a,b"@c OK`, "CertIssuer:/O=A,+20Inc RELAY"},
		},
		{Options{SingleLine: true}, []string{"a.example,b.example", "a.example;", "a.example, b.example"}, []string{"a.example ; note", `"a,b"`}},
		{Options{Form: Nets}, []string{"10.0.0.0/8,OK", "10.0.0.0/8;OK", `"10.0.0.0/8","OK"`, "!10.0.0.0/8,OK"}, []string{"10.0.0.0/8 ; note"}},
		{
			Options{Form: Nets, SingleLine: true}, []string{"10.0.0.1,10.0.0.9", "10.0.0.1, ::1"},
			[]string{"10.0.0.0/8,DE,,", "10.0.0.0/8,7", "10.0.0.1 # a, 10.0.0.2"},
		},
	} {
		for want, lines := range [][]string{c.valid, c.invalid} {
			for _, line := range lines {
				if skipped := open(t, "192.0.2.1 OK\n"+line+"\n", c.o).Skipped(); len(skipped) != want || want == 1 && skipped[0].Line != 2 {
					t.Errorf("%+v: %q gives the errors %v, want %d", c.o, line, skipped, want)
				}
			}
		}
	}
}

func TestQuotedCellIsReported(t *testing.T) {
	warnings := open(t, "a\t\"REJECT no, thanks\"\nb\t\"|/bin/cat x\"\nc\t\"U:c\" \"P:d\"\nd \"text\"\n", Options{}).Warnings()
	if len(warnings) != 1 || warnings[0].Line != 1 {
		t.Errorf("warnings = %v, want one for line 1", warnings)
	}
}
