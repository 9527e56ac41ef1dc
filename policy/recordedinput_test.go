package policy

import (
	"math/rand/v2"
	"strings"
	"testing"
	"unicode/utf8"
)

// Untrusted input is restored exactly, and cannot affect another input.
func TestInputsRoundTripAnyString(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	text := func() (s string) {
		for range random.IntN(8) {
			s += []string{"&", "=", "%", "%41", "\t", "\n", "\x00", "\xff", "ü", "size", "+", " "}[random.IntN(12)]
		}
		return s
	}
	for range 2000 {
		name, first, second := "a"+text(), text(), text()
		in := RecordedInput("").With(name, first).With("size", second)
		a, _ := in.Get(name)
		b, recorded := in.Get("size")
		if _, other := in.Get("siz"); a != first || b != second || !recorded || other ||
			!utf8.ValidString(string(in)) || strings.ContainsAny(string(in), "\t\n\x00") {
			t.Fatalf("%q=%q and size=%q are encoded as %q, want valid UTF-8 that decodes to the same values", name, first, second, in)
		}
	}
	if in := RecordedInput("").With("long", strings.Repeat("%", MaxRecordedInputBytes/2)); in != "" {
		t.Errorf("With() kept %d octets, want an oversized input to be dropped", len(in))
	}
}
