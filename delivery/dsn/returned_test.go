package dsn

import (
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/rewrite"
	"quorumta/queue/state"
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

func TestEditorChangesTheReturnedHeader(t *testing.T) {
	const dropped = "X-Dropped: hidden\r\n"
	const text = dropped + "User-Agent: hidden\r\nSubject: kept\r\n\r\nbody\r\n"
	agent, _ := rewrite.ParsePattern("/^User-Agent:/")
	subject, _ := rewrite.ParsePattern("/^Subject:/")
	b := builder()
	b.Editor = &Editor{PolicyInput: func(*state.Message, uint32) *policy.Input { return &policy.Input{} }, Edits: rewrite.Edits{
		{Match: []rewrite.Pattern{agent}, Action: rewrite.Remove},
		{Match: []rewrite.Pattern{subject}, Action: rewrite.Remove, Transports: []string{"smtp"}},
	}}
	m := testMessage(mail.Recipient{Address: address("a@far.example")})
	m.Accepted.Envelope.Return, m.Accepted.Header = mail.ReturnFull, []mail.HeaderEdit{{RemoveLength: uint32(len(dropped))}}
	for content, want := range map[string]string{text: "\r\n\r\nSubject: kept\r\n\r\nbody\r\n", "": "Action: failed"} {
		got, err := b.Build(Failure, address("owner@corp.example"), m, []Status{refused(0)}, strings.NewReader(content))
		if err != nil {
			t.Fatal(err)
		}
		if dsn := string(got.Content); strings.Contains(dsn, "hidden") || !strings.Contains(dsn, want) {
			t.Errorf("the DSN should contain %q and no removed field:\n%s", want, dsn)
		}
	}
}
