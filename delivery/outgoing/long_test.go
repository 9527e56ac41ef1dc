package outgoing

import (
	"io"
	"mime/quotedprintable"
	"strings"
	"testing"
)

// A line survives the repair wherever its CRLF lies relative to the walker's buffer.
func TestRepairKeepsLineEndings(t *testing.T) {
	for _, length := range []int{pieceSize - 2, pieceSize - 1, pieceSize, 2*pieceSize - 1, 4 << 20} {
		body := strings.Repeat("x", length) + "\r\nend\r\n"
		for _, head := range []string{"Subject: x", "Content-Transfer-Encoding: quoted-printable"} {
			got, _, err := converted(t, head+"\r\n\r\n"+body, ConversionRequirements{Lines: true})
			if err != nil || strings.Count(got, "\r") != strings.Count(got, "\r\n") {
				t.Errorf("%s, %d octets: got a bare CR or the error %v", head, length, err)
			}
			_, encoded, _ := strings.Cut(got, "\r\n\r\n")
			if decoded, err := io.ReadAll(quotedprintable.NewReader(strings.NewReader(encoded))); err != nil || string(decoded) != body {
				t.Errorf("%s, %d octets: decoded %d octets (error %v), want %d", head, length, len(decoded), err, len(body))
			}
		}
	}
}
