package submission

import (
	"errors"
	"io"
	netmail "net/mail"
	"strings"
	"testing"
	"testing/iotest"

	"quorumta/mail"
)

func TestMalformedFromIsRepaired(t *testing.T) {
	r := &Rules{Domain: "web1.corp.example"}
	for from, want := range map[string]string{
		"Miller, Ann <ann@erp.local>":     `"Miller, Ann" <ann@erp.local>`,
		"nas@nas.local <nas@nas.local>":   `"nas@nas.local" <nas@nas.local>`,
		"[PROD] Monitor <mon>":            `"[PROD] Monitor" <mon@web1.corp.example>`,
		"Backup: Job 7 <job@bak.local>":   `"Backup: Job 7" <job@bak.local>`,
		`CORP\svc <svc@erp.local>`:        `"CORP\\svc" <svc@erp.local>`,
		`"Scanner <scan@mfp.local>`:       "Scanner <scan@mfp.local>",
		"Ann ann@erp.local":               "Ann <ann@erp.local>",
		"<<ann@erp.local>>":               "ann@erp.local",
		"ann@erp.local;":                  "ann@erp.local",
		"B\xfcro, 2 <scan@mfp.local>":     "=?utf-8?q?B=C3=BCro=2C_2?= <scan@mfp.local>",
		"Scanner Floor 2":                 "Scanner Floor 2 <dev@mfp.local>",
		"Scanner <>":                      "Scanner <dev@mfp.local>",
		"root@(none)":                     `"root@(none)" <dev@mfp.local>`,
		"":                                "dev@mfp.local",
		`"A, B" <a@x.example> (c), d@e.f`: `"A, B" <a@x.example> (c), d@e.f`,
		"Shop Ltd. <shop@[10.0.0.7]>":     "Shop Ltd. <shop@[10.0.0.7]>",
		"team: a@x.example;":              "team: a@x.example;",
	} {
		got := completed(t, r, "From: "+from+"\r\n"+added, mail.Address{Local: "dev", Domain: "mfp.local"}, false)
		if got != "From: "+want+"\r\n"+added {
			t.Errorf("From: %s becomes %q, want %s", from, got, want)
		}
		if _, err := netmail.ParseAddressList(want); err != nil {
			t.Errorf("%s is not valid: %v", want, err)
		}
	}
}

func TestSeparateBody(t *testing.T) {
	long := strings.Repeat("x", 3*maxPeekBytes)
	// A bar marks where the empty line is inserted.
	for _, text := range []string{
		"", "\r\ntext\r\n", "A: b\r\n", "A : b\r\n c\r\n\r\ntext\r\nmore\r\n", "A: " + long + "\r\n " + long + "\r\nB: c\r\n\r\n" + long + "\r\n",
		"|text\r\n", "A: b\r\n|text\r\nC: d\r\n\r\n", "|  A: b\r\n", "|" + long + ": x\r\n", "|From the backup: ok\r\n", "A: b\r\n|text",
	} {
		content, want := strings.Replace(text, "|", "", 1), strings.Replace(text, "|", "\r\n", 1)
		for _, wrap := range []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.HalfReader, iotest.DataErrReader} {
			if err := iotest.TestReader(SeparateBody(wrap(strings.NewReader(content))), []byte(want)); err != nil {
				t.Errorf("%.40q: %.200v", text, err)
			}
		}
		failing := io.MultiReader(strings.NewReader(content), iotest.ErrReader(io.ErrUnexpectedEOF))
		if _, err := io.ReadAll(SeparateBody(failing)); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("%.40q: error = %v, want that of the content", text, err)
		}
	}
}
