package header

import "testing"

func TestWords(t *testing.T) {
	for text, want := range map[string]string{
		"plain":                               "plain",
		"a =?utf-8?Q?b_=C3=BC?= c":            "a b ü c",
		"=?ISO-8859-1?q?=FC?=":                "ü",
		"=?utf-8*de?q?=C3=BC?=":               "ü",
		"=?utf-8?B?YS5leGU?=":                 "a.exe", // no padding
		"=?utf-8?B?YS5leGU=":                  "a.exe", // unterminated
		"=?utf-8?B?YQ==YQ==?=":                "aa",    // padded twice
		"=?utf-8?Q?=C3?= =?utf-8?Q?=BC?=":     "ü",     // a character split across words
		"=?utf-8?Q?a?=\r\n\t=?utf-8?B?Yg==?=": "ab",
		"=?utf-8?Q?a?= b =?utf-8?Q?c?=":       "a b c",
		"=?a?bb?=?utf-8?Q?a=2Eexe?=":          "=?a?bb?a.exe", // a false start does not hide the next word
		"=?x-unknown?Q?a=2Eexe=FF?=":          "a.exe?",
		"=?hz-gb-2312?Q?a=2Eexe?=":            "a.exe",
		"=?utf-7?Q?a+AC4-exe+-?=":             "a.exe+",
		"=?utf-16le?B?YQAuAGUAeABlAA==?=":     "a.exe",
		"=?cp037?B?gUuFp4U=?=":                "a.exe",
		"=?utf-8?Q?100%_=3d=zz?=":             "100% ==zz",
		"=?":                                  "=?",
		"x=?y":                                "x=?y",
	} {
		if got := DecodeWords(text); got != want {
			t.Errorf("Words(%s) = %q, want %q", text, got, want)
		}
	}
	if got := DecodeWordsJoined("=?utf-8?B?YS5le?= =?utf-8?B?GU=?="); got != "a.exe" {
		t.Errorf("Joined() of split base64 = %q, want \"a.exe\"", got)
	}
}

func TestPercent(t *testing.T) {
	for text, want := range map[string]string{"a%2Eb%2": "a.b%2", "100%": "100%", "%zz%41": "%zzA", "": ""} {
		if got := DecodePercent(text); got != want {
			t.Errorf("Percent(%s) = %q, want %q", text, got, want)
		}
	}
}

func TestCharsetLabels(t *testing.T) {
	for text, want := range map[string]string{
		"=?cp932?B?kL+LgY+R?=":                    "請求書",
		"=?x-windows-949?B?w7uxuLyt?=":            "청구서",
		"=?euc_kr?B?w7uxuLyt?=":                   "청구서",
		"=?CP950?Q?=A4=A4?=":                      "中",
		"=?cp874?Q?=A1?=":                         "ก",
		"=?cp850?Q?=81?=":                         "ü",
		"=?UTF-16BE?B?istsQmb4?=":                 "請求書",
		"=?utf-16?B?istsQmb4?=":                   "請求書",
		"=?utf-16le?Q?=00N?=":                     "一",
		"=?utf-16?Q?=FF=FEf=00=FC=00r=00?=":       "für",
		"=?utf-16?Q?=FE=FF=00f=00=FC=00r?=":       "für",
		"=?utf-16?B?//5hAA==?= =?utf-16?B?//78AA": "aü",
		"=?utf-16?Q?a=00b=00?=":                   "ab",
		"=?utf-16?Q?=00a=00b?=":                   "ab",
		"=?utf-32?Q?=FF=FE=00=00=FC=00=00=00?=":   "ü",
		"=?utf-32be?Q?=00=00=00=FC?=":             "ü",
	} {
		if got := DecodeWords(text); got != want {
			t.Errorf("Words(%s) = %q, want %q", text, got, want)
		}
	}
}
