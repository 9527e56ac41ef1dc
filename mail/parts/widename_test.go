package parts

import (
	"slices"
	"testing"

	"quorumta/mail/header"
)

// A wrong byte order must not hide an extension that a mail client may display.
func TestNamesInUTF16KeepTheirExtension(t *testing.T) {
	for _, r := range []header.ParameterVariant{
		{Text: "=?utf-16be?B?YQAuAGUAeABlAA==?="},
		{Text: "=?utf-16le?B?YQAuAGUAeABlAA==?="},
		{Text: "=?utf-16?Q?a.exe?="},
		{Charset: "utf-16le", Text: "\x00a\x00.\x00e\x00x\x00e"},
	} {
		if names := decodeName(r); !slices.Contains(names, "a.exe") {
			t.Errorf("decodeName(%+v) = %q, want a.exe among them", r, names)
		}
	}
}
