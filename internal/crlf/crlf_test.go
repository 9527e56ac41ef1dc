package crlf

import (
	"bufio"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestWriteData(t *testing.T) {
	for content, want := range map[string]string{
		"a\r\n":             "a\r\n.\r\n",
		"a":                 "a\r\n.\r\n",
		".\r\n.a\r\nb.\r\n": "..\r\n..a\r\nb.\r\n.\r\n",
		"a\n.\nb":           "a\r\n..\r\nb\r\n.\r\n",
		"a\r.\rb\r\r\n.\r":  "a\r.\rb\r\r\n..\r\n.\r\n",
		"\r.\r\n":           "\r.\r\n.\r\n",
	} {
		for _, r := range []io.Reader{strings.NewReader(content), iotest.OneByteReader(strings.NewReader(content))} {
			var got strings.Builder
			if err := WriteData(bufio.NewWriter(&got), bufio.NewReader(r)); err != nil || got.String() != want {
				t.Errorf("WriteData(%q) wrote %q, %v, want %q", content, &got, err, want)
			}
		}
	}
}

// An incomplete message must not be ended, because the server would accept it.
func TestReadErrorOmitsFinalDot(t *testing.T) {
	var got strings.Builder
	to := bufio.NewWriter(&got)
	err := WriteData(to, bufio.NewReader(io.MultiReader(strings.NewReader("a\r\n"), iotest.ErrReader(io.ErrUnexpectedEOF))))
	if flushed := to.Flush(); flushed != nil || err == nil || got.String() != "a\r\n" {
		t.Errorf("WriteData wrote %q, %v, want an error and no final dot", &got, err)
	}
}
