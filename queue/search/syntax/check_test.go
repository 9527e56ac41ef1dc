package syntax

import (
	"strings"
	"testing"
)

func TestPatternsNetworksAndListsAreRefused(t *testing.T) {
	for want, terms := range map[string]string{
		"as in bank.example": `to:*@bank.example to:*.bank.example from:%@bank.example .bank.example *@bank.example to:"*@bank.example" to:<*@bank.example> host:*.bank.example`,
		"patterns are not":   `to:* to:ceo*@b.example to:a@b?nk.example to:bank.* to:/bank/ to:!b.example host:mx[12].b.example *.b.example login:a* api-key:a* application:login:* tag:n=7* subject:inv* reply:4xx`,
		"networks are not":   `client:10.0.0.0/24 10.0.0.0/8 client:10.0.0.* 10.0.0. host:10.0.0.1-9 client:10.0.0.0/255.0.0.0 fd::/8 client:[2001:db8::]/32`,
		"whole IP address":   `client:10.0.0 client:2001:db8: host:mx.example:25`,
		"lists are not":      `to:a.example,b.example to:a.example|b.example a.example,b.example a.example, 10.0.0.1,10.0.0.2 login:a,b reply:450,451 subject:a|b`,
		"as in to:ceo":       `to:ceo@ to:ceo@*`,
		"no operators":       `NOT or !is:held`,
		"9:00..10:00":        `9:00-10:00`,
	} {
		for term := range strings.FieldsSeq(terms) {
			for _, text := range []string{term + " is:open", "-" + term + " to:x.example"} {
				if _, err := Parse(text, noon()); err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("Parse(%s) = %v, want an error with %q", text, err, want)
				}
			}
		}
	}
}

func TestUnusualNamesAreAccepted(t *testing.T) {
	for text := range strings.FieldsSeq(`to:o'brien+a@b.example from:SRS0=a/b=c@b.example to:a%b@c.example to:<a*b@c.example> to:a@[192.0.2.1] to:@b.example
		to:12345 to:a@[IPv6:::1] client:[192.0.2.1] client:::1 host:/run/lmtp.sock login:CORP\ann login:pc$ login:cn=a,dc=b login:"a*b" tag:off=10% tag:url=/a?b tag:a=1,2
		subject:***SPAM*** subject:"a*" 1,000.50 hello, why? 5.1.1 2026/12 not 1$2@b.example`) {
		if _, err := Parse(text, noon()); err != nil {
			t.Errorf("Parse(%s) = %v", text, err)
		}
	}
	if q, _ := Parse("client:2001:DB8:0::1", noon()); q.Terms[0].Text != "2001:db8::1" {
		t.Errorf("the client is %s, want its canonical form", q.Terms[0].Text)
	}
}

func TestOnlyChangesRefuseWhatMayMatchMore(t *testing.T) {
	// The values say whether a search and a change accept the text.
	for text, want := range map[string][2]bool{
		"subject:*sale*": {true, true}, "reply:*quota*": {true, true}, "subject:**a*b**": {true, true},
		"subject:Invoice*": {true, false}, "invoice*": {true, false}, "-subject:*sale*": {true, false},
		"since:wed until:00:00": {true, false}, "since:wed 8:00 until:0:00": {true, false}, "since:yesterday until:6:00": {true, false},
		"subject:in*ce": {}, "reply:4*": {}, "*.bank.example": {}, "to:ann*": {}, "since:wed 9:00 until:10:00": {}, "yesterday until:10:00": {},
	} {
		_, searchErr := ParseLenient(text, noon())
		_, changeErr := Parse(text, noon())
		if got := [2]bool{searchErr == nil, changeErr == nil}; got != want {
			t.Errorf("%s: ParseLenient() = %v, Parse() = %v; want success: %v", text, searchErr, changeErr, want)
		}
	}
}
