package smtpclient

import (
	"testing"

	"quorumta/mail"
)

func TestTakesStopsAfterRCPTAndKeepsConnection(t *testing.T) {
	c := mustOpen(t, `S: 220 hi
C: EHLO us.example
S: 250 them
C: MAIL FROM:<>
S: 250 ok
C: RCPT TO:<ann@example.com>
S: 250 ok
C: RSET
S: 250 ok
C: MAIL FROM:<>
S: 250 ok
C: RCPT TO:<nobody@example.com>
S: 550 5.1.1 Not here
C: RSET
S: 250 ok
C: MAIL FROM:<>
S: 250 ok
C: RCPT TO:<x@example.com>
S: 421 Good bye
close`)
	for _, test := range []struct {
		local string
		code  int
	}{{"ann", 250}, {"nobody", 550}} {
		res, err := c.ProbeRecipient(t.Context(), mail.Address{Local: test.local, Domain: "example.com"})
		if err != nil || res.Rcpts[0].Code != test.code || c.Closed() {
			t.Errorf("ProbeRecipient(%s) = %+v, %v, want %d and an open connection", test.local, res, err, test.code)
		}
	}
	if res, err := c.ProbeRecipient(t.Context(), mail.Address{Local: "x", Domain: "example.com"}); err == nil || !c.Closed() {
		t.Errorf("ProbeRecipient() after 421 = %+v, want an error and a closed connection", res)
	}
}
