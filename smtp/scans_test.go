package smtp

import (
	"bytes"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"quorumta/queue/event"
)

func TestEightBitIsFoundAtEveryPosition(t *testing.T) {
	for length := range 110 {
		text := bytes.Repeat([]byte{0x7f}, length)
		if hasEightBit(text) {
			t.Fatalf("%d bytes of ASCII count as 8-bit", length)
		}
		for i := range text {
			text[i] = 0x80
			if !hasEightBit(text) {
				t.Fatalf("byte %d of %d was missed", i, length)
			}
			text[i] = 0x7f
		}
	}
}

// The marker skips short lines. That must not differ from measuring each line, wherever reads split the content.
func TestLongLineMarkerAgreesWithMeasuringEachLine(t *testing.T) {
	lengths := []int{0, 0, 1, 76, 76, 500, maxSentLineBytes - 2, maxSentLineBytes - 1, maxSentLineBytes - 1, maxSentLineBytes, maxSentLineBytes + 1}
	random := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		var lines [][]byte
		for range 1 + random.IntN(8) {
			lines = append(lines, bytes.Repeat([]byte("x"), lengths[random.IntN(len(lengths))]))
		}
		text := bytes.Join(lines, []byte("\n"))
		var want []string
		for line := range bytes.Lines(text) {
			if len(line) > maxSentLineBytes {
				want = []string{event.LongLinesMarker}
			}
		}
		size := 1 + random.IntN(3*maxSentLineBytes)
		marker := &longLineMarker{src: bytes.NewReader(text), t: &transaction{}}
		_, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, marker, make([]byte, size))
		if err != nil || !slices.Equal(marker.t.rules, want) {
			t.Fatalf("with reads of %d bytes, the rules are %q, %v; want %q for %q", size, marker.t.rules, err, want, text)
		}
	}
}
