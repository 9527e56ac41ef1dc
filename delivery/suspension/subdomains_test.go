package suspension

import (
	"testing"
	"time"

	"quorumta/mail"
)

func TestSenderDomainIncludesItsSubdomains(t *testing.T) {
	var list List
	list.Set([]Entry{
		{Key: Key(SubjectSender, "spam.example")}, {Key: Key(SubjectSender, "example")},
		{Key: Key(SubjectSender, "ann@good.example")}, {Key: Key(SubjectDomain, "bank.example")},
	})
	for domain, want := range map[string]string{
		"spam.example": "spam.example", "A.b.SPAM.example": "spam.example", "example": "example", "good.example": "ann@good.example",
		"nospam.example": "", "spam.example.org": "", "sub.good.example": "",
	} {
		key := list.MailSuspensionKey(mail.Address{Local: "ann", Domain: domain}, "", "sub.bank.example", time.Now())
		if _, got, _ := ParseKey(key); got != want {
			t.Errorf("mail from %s is suspended as %q, want %q", domain, got, want)
		}
	}
}
