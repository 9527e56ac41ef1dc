package dsn

import (
	"strings"
	"testing"

	"quorumta/mail"
)

func TestBlindCopiesAreNotReturned(t *testing.T) {
	const text = "BCC: hidden1@x.example,\r\n\thidden2@x.example\r\nSubject: kept\r\nResent-Bcc : hidden3@x.example\r\n\r\nBcc: in the body\r\n"
	for ret, want := range map[mail.Return]string{mail.ReturnUnset: "Subject: kept\r\n", mail.ReturnFull: "Subject: kept\r\n\r\nBcc: in the body\r\n"} {
		m := testMessage(mail.Recipient{Address: address("a@far.example")})
		m.Accepted.Envelope.Return = ret
		got, err := builder().Build(Failure, address("owner@corp.example"), m, []Status{refused(0)}, strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		if dsn := string(got.Content); strings.Contains(dsn, "hidden") || !strings.Contains(dsn, want) {
			t.Errorf("with RET %v, the DSN should return only %q:\n%s", ret, want, dsn)
		}
	}
}
