package smtp

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"quorumta/mail/header"
)

// A step must see the same fields whether the header is parsed from the first chunk or from the upload.
func TestEarlyParseAgreesWithReadingTheUpload(t *testing.T) {
	pieces := []string{"From: a", "x", ":", " ", "\t", "\r", "\n", "\r\n", "\r\n", strings.Repeat("y", 600), strings.Repeat("A: b\r\n", 40)}
	random := rand.New(rand.NewPCG(1, 2))
	buf := make([]byte, chunkSize)
	for range 5000 {
		content := ""
		for range random.IntN(12) {
			content += pieces[random.IntN(len(pieces))]
		}
		var h inboundHeader
		if _, err := h.read(iotest.HalfReader(strings.NewReader(content)), buf); err != nil {
			t.Fatal(err)
		}
		var want header.Header
		if h.Done {
			want, _ = readHeader(strings.NewReader(content)) // reads from memory
		}
		if h.inMemory() != h.Done || !slices.Equal(h.original, want) || !strings.HasPrefix(content, h.text) {
			t.Fatalf("%q has the text %q and the fields %q, want %q", content, h.text, h.original, want)
		}
	}
}
