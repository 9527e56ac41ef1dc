package submission

import (
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/mail/header"
)

func TestOnlyAccountsAreQualified(t *testing.T) {
	r := &Rules{Domain: "mx.example"}
	origin := Origin{Recipients: []mail.Address{{Local: "Ops", Domain: "mx.example"}, {Local: "Roth", Domain: "else.example"}}}
	// A bar marks where the domain is appended.
	for _, text := range []string{
		"root|", "Scanner|", "ann|, bob|, c@d.example", `bob|, "Roth, Anna" <a@b.example>`, "root|, Anna Roth <a@b.example>", "Ops|, Anna <a@b.example>",
		"Roth, Anna <anna|>", `<"night shift"|>`, "bob|; Anna <a@b.example>", "=?utf-8?q?Zo=C3=AB?= <zoe|>",
		"Roth, Anna <a@b.example>; Alt, Ben <b@b.example>", "roth, anna <a@b.example>", "Example, Inc. <a@b.example>", "Roth, Anna", "Roth, Anna a@b.example",
		"Anna <a@b.example>, Sales", `"Anna Roth"`, `"Printer"`, "undisclosed-recipients", "<Undisclosed-Recipients>", "Support <Team> <a@b.example>",
		"=?utf-8?q?Alle_Mitarbeiter?=", "=?utf-8?Q?a,b,c?= <a@b.example>", "=?utf-8?b?Wm/DqyA8ekBiLmV4YW1wbGU+?=", "=?utf-8?q?B=C3=BCro_<nord>?=",
	} {
		for _, name := range []string{"To", "Cc", "Reply-To", "Sender", "Resent-To"} {
			got := r.CompleteHeader(header.Header{header.NewField(name, strings.ReplaceAll(text, "|", ""))}, origin).Get(name).Text()
			if want := strings.ReplaceAll(text, "|", "@mx.example"); got != want {
				t.Errorf("%s: got %s, want %s", name, got, want)
			}
		}
	}
}

func TestAuthorIsNotInvented(t *testing.T) {
	r := &Rules{Domain: "mx.example"}
	for from, want := range map[string]string{
		"scanner":                                    "scanner@mx.example",
		`"Office Printer"`:                           "Office Printer <dev@mfp.local>",
		`"Support <Team>"`:                           "Support Team <dev@mfp.local>",
		"=?utf-8?q?B=C3=BCro?=":                      "=?utf-8?q?B=C3=BCro?= <dev@mfp.local>",
		"=?utf-8?q?Shop_<nord>?=":                    "Shop nord <dev@mfp.local>",
		"=?utf-8?b?Wm/DqyA8ekBiLmV4YW1wbGU+?=":       "=?utf-8?q?Zo=C3=AB?= <z@b.example>",
		"=?utf-8?q?Ann_<a?= =?utf-8?q?@b.example>?=": "Ann <a@b.example>",
		"=?utf-8?q?x=40y.example?= <a@b.example>":    "=?utf-8?q?x=40y.example?= <a@b.example>",
	} {
		if got := completed(t, r, "From: "+from+"\r\n"+added, mail.Address{Local: "dev", Domain: "mfp.local"}, false); got != "From: "+want+"\r\n"+added {
			t.Errorf("From: %s becomes %q, want %s", from, got, want)
		}
	}
}

func TestSignedFieldsAreNotRepaired(t *testing.T) {
	const signed = "DKIM-Signature: v=1; bh=x;\r\n h=From :\r\n to; b=y\r\nFrom: Roth, Anna <a@b.example>\r\nTo: root\r\n" + added
	if got := completed(t, &Rules{Domain: "mx.example"}, signed+"Cc: root\r\n", mail.Address{}, false); got != signed+"Cc: root@mx.example\r\n" {
		t.Errorf("got\n%s\nwant only Cc qualified", got)
	}
}

func TestHeaderRecipients(t *testing.T) {
	for value, want := range map[string]string{
		"Roth, Anna <a@b.example>; de Vries, Ben <ben>": "a@b.example ben",
		"bob, Anna <a@b.example>, Ops":                  "a@b.example bob Ops",
		"=?utf-8?b?Wm/DqyA8ekBiLmV4YW1wbGU+?=":          "z@b.example",
		`"All Staff", undisclosed-recipients`:           "",
	} {
		if got := strings.Join(HeaderRecipients(value), " "); got != want {
			t.Errorf("HeaderRecipients(%s) = %s, want %s", value, got, want)
		}
	}
}
