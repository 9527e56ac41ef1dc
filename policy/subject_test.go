package policy

import (
	"io"
	"strings"
	"testing"
)

func TestSubjectIsDecoded(t *testing.T) {
	env := testEnv(t)
	subject, err := env.Text("message.subject", ContentStageGroups()...)
	if err != nil {
		t.Fatal(err)
	}
	for fields, want := range map[string]string{
		"X: no subject":                         "",
		"subject:  plain  text ":                "plain  text",
		"Subject: a\r\n\tfolded":                "a folded",
		"Subject: a\r\nSubject: b":              "a, b",
		"Subject: Re: =?UTF-8?B?ZsO8cg==?= Sie": "Re: für Sie",
		"Subject: =?iso-8859-1?Q?f=FCr_?=\r\n =?utf-8?q?Z=C3=BCrich?=":             "für Zürich",
		"Subject: =?utf-8?q?f=C3?= =?utf-8?b?vHI?=":                                "für", // split within a character, without padding
		"Subject: =?utf-8?q?fu=CC=88r?=":                                           "für", // decomposed
		"Subject: f\xfcr":                                                          "für",
		"Subject: für":                                                             "für",
		"Subject: =?windows-1252?q?5_=80?=":                                        "5 €",
		"Subject: =?koi8-r?b?897F1A==?=":                                           "Счет",
		"Subject: =?gb2312?b?t6LGsQ==?=":                                           "发票",
		"Subject: =?ISO-2022-JP?B?GyRCRnxLXBsoQg==?=":                              "日本",
		"Subject: =?shift_jis?b?k/qWew==?=":                                        "日本",
		"Subject: =?ks_c_5601-1987?b?x9Gx2w==?=":                                   "한글",
		"Subject: =?x-unknown?q?plain?=":                                           "plain",
		"Subject: =?utf-8?x?abc?= 1=?2":                                            "=?utf-8?x?abc?= 1=?2",
		"Subject: =?utf-8?q?a=0D=0ABcc:_b=00?=":                                    "a  Bcc: b",
		"Subject: damaged body\r\nContent-Type: application/zip\r\n\r\nPK\x03\x04": "damaged body",
	} {
		content := ContentOf(func() (io.Reader, error) { return strings.NewReader(fields + "\r\n\r\nSubject: body\r\n"), nil })
		if got, err := subject.Eval(&Input{Content: content}); got != want || err != nil {
			t.Errorf("%q: message.subject = %q, %v; want %q", fields, got, err, want)
		}
	}
}

func TestTestsOfTheSubjectHeaderDecodeIt(t *testing.T) {
	env := testEnv(t)
	const encoded = "=?UTF-8?B?W3NlY3VyZV0gZsO8cg==?=" // [secure] für
	input := &Input{Header: func() (map[string]string, error) {
		return map[string]string{"subject": encoded, "x-copy": encoded}, nil
	}}
	for source, want := range map[string]bool{
		`header["Subject"].contains("[secure]")`:                                     true,
		`header.subject.upperAscii().startsWith("[SECURE]")`:                         true,
		`header["subject"].matches(r"^\[secure\] f[äöü]r$")`:                         true,
		`header["Subject"] in ["[secure] für"]`:                                      true,
		`["[secure]"].exists(tag, header["Subject"].contains(tag))`:                  true,
		`header["Subject"] != "[secure] für"`:                                        false,
		`header["Subject"].contains("=?UTF-8?") && header["Subject"].endsWith("ür")`: true,
		`["=?UTF-8?"].exists(start, header["Subject"].startsWith(start))`:            true,
		`header["Subject"].matches(r"(?i)=\?utf-8\?")`:                               true,
		`header["Subject"].matches(r"[^\x00-\x7f]")`:                                 false,
		`header["Subject"] == header["X-Copy"]`:                                      true,
		`header["X-Copy"].contains("[secure]")`:                                      false,
	} {
		c, err := env.Condition(source, ContentStageGroups()...)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := c.Eval(input); got != want || err != nil {
			t.Errorf("%s = %t, %v; want %t", source, got, err, want)
		}
	}
	copied, err := env.Template(`${header["Subject"].contains("für") ? header["Subject"] : ""}`, ContentStageGroups()...)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := copied.Eval(input); got != encoded || err != nil {
		t.Errorf("the copied subject is %q, %v; want it as it was sent", got, err)
	}
}
