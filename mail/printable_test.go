package mail

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"
	"testing"
)

// Untrusted text cannot control a terminal or reverse the text direction.
func TestPrintable(t *testing.T) {
	for input, want := range map[string]string{
		"":                              "",
		"550 no such user":              "550 no such user",
		"büro@例え.example 🙂 x\u00a0y":    "büro@例え.example 🙂 x\u00a0y",
		"a\u009b2Jb":                    `a\u009b2Jb`,
		"a\x1b[2Jb\x7f\a":               `a\u001b[2Jb\u007f\u0007`,
		"x\u202egnp.exe\u2066\u200f":    `x\u202egnp.exe\u2066\u200f`,
		"a\u200bb\ufeff\u2028\u2029c":   `a\u200bb\ufeff\u2028\u2029c`,
		"\U000e0041":                    `\udb40\udc41`,
		"one\ttwo\n":                    "one two",
		"one\r\ntwo\tthree":             "one two three",
		"Latin \xfc and a C1 \x9b2J":    `Latin \xfc and a C1 \x9b2J`,
		"cut \xe2\x80":                  `cut \xe2\x80`,
		"what a file has: \ufffd stays": "what a file has: \ufffd stays",
	} {
		if got := Printable(input); got != want {
			t.Errorf("Printable(%q) = %q, want %q", input, got, want)
		}
	}
}

// The output does not depend on how writes are split. Newlines and tabs are preserved, and JSON keeps its
// meaning.
func TestTerminal(t *testing.T) {
	text := "a\tb\nbüro \u009b2J \u202e\U000e0041 end\n"
	var whole, pieces bytes.Buffer
	_, _ = io.WriteString(NewTerminalWriter(&whole), text)
	w := NewTerminalWriter(&pieces)
	for i := range len(text) {
		_, _ = w.Write([]byte(text[i : i+1]))
	}
	if want := "a\tb\nbüro \\u009b2J \\u202e\\udb40\\udc41 end\n"; whole.String() != want || pieces.String() != want {
		t.Errorf("Terminal wrote %q at once and %q bytewise, want %q", whole.String(), pieces.String(), want)
	}
	input := map[string]string{"x\u009b": text + "\\ \\\\\u009b"}
	var out bytes.Buffer
	if err := json.NewEncoder(NewTerminalWriter(&out)).Encode(input); err != nil {
		t.Fatal(err)
	}
	var read map[string]string
	if err := json.Unmarshal(out.Bytes(), &read); err != nil || read["x\u009b"] != input["x\u009b"] {
		t.Errorf("JSON written through Terminal decodes to %q, %v, want the original value", read, err)
	}
	if strings.Contains(out.String(), "\u009b") || strings.Contains(out.String(), "\u202e") {
		t.Errorf("Terminal wrote %q, want no control characters", out.String())
	}
}

// isPlainASCII checks eight bytes at a time, and must find a special byte in any position.
func TestSpecialOctetsAreFoundAnywhere(t *testing.T) {
	for c := range 256 {
		for at := range 17 {
			text := []byte("plain text, 17 of")
			text[at] = byte(c)
			if plain := c == '\n' || c == '\t' || c >= ' ' && c < 0x7f; isPlainASCII(text) != plain || isPlainASCII(string(text)) != plain {
				t.Errorf("isPlain() with byte %#x at offset %d = %v, want %v", c, at, !plain, plain)
			}
		}
	}
}
