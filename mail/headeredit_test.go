package mail

import (
	"slices"
	"testing"
)

func TestHeaderEditLines(t *testing.T) {
	for _, x := range []struct {
		edit HeaderEdit
		want []string
	}{
		{HeaderEdit{}, nil},
		{HeaderEdit{RemoveLength: 9, RemovePrefix: "Subject"}, []string{"-Subject"}},
		{HeaderEdit{Insert: "X: a\r\n\tb\r\nY: c\r\n"}, []string{"+X: a b", "+Y: c"}},
		{HeaderEdit{RemoveLength: 9, RemovePrefix: "Subject", Insert: "Subject: x\r\n"}, []string{"-Subject", "+Subject: x"}},
	} {
		if got := x.edit.Lines(); !slices.Equal(got, x.want) {
			t.Errorf("%+v: Lines() = %q, want %q", x.edit, got, x.want)
		}
	}
}
