package smtpclient

import (
	"context"
	"slices"
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/smtp/smtptest"
)

// TestPostfix and TestExim each send several messages to a real server over one connection. Both servers offer
// CHUNKING, so large messages use BDAT.
func TestPostfix(t *testing.T) {
	sendToReal(t, smtptest.StartPostfix(t, ""), 554)
}

func TestExim(t *testing.T) {
	sendToReal(t, smtptest.StartExim(t, ""), 550)
}

func sendToReal(t *testing.T, server *smtptest.ExternalServer, rejection int) {
	ctx := context.Background()
	c := dial(t, server.Address)
	e := c.Extensions()
	if !e.Pipelining || !e.EightBit || !e.Chunking || !e.DSN || !e.SupportsSize {
		t.Errorf("Extensions() = %+v, want PIPELINING, 8BITMIME, CHUNKING, DSN and SIZE", e)
	}
	bodies := []string{
		".\r\n..\r\n.x\r\nend\r\n",
		strings.Repeat("0123456789\r\n.\r\n", 3000),
		strings.Repeat("0123456789\r\n..\r\n", 100_000),
		"ü\r\n", "",
		strings.Repeat(strings.Repeat("x", 990)+"\r\n", 2*265),
	}
	for i, body := range bodies {
		m := message("Subject: test\r\n\r\n"+body, "a@them.example", "no@them.example")
		m.EightBit = true
		m.EnvID, m.Return = "envelope 1", mail.ReturnHeaders
		m.Recipients[0].Notify = mail.NotifyNever
		m.Recipients[1].Original = "rfc822;no+@them.example"
		res, err := c.Send(ctx, m)
		if err != nil || !res.Final.Positive() || res.Rcpts[1].Code != rejection {
			t.Fatalf("Send() = %+v, %v, want success with the second recipient rejected", res, err)
		}
		if byBDAT := res.Data.Code == 0; byBDAT != (len(body) > defaultMinBDATBytes) {
			t.Errorf("message %d sent with BDAT = %v, want %v", i, byBDAT, !byBDAT)
		}
	}
	res, err := c.Send(ctx, message("x\r\n", "no@them.example"))
	if err != nil || res.Rcpts[0].Code != rejection || res.DotSent {
		t.Fatalf("Send() to a rejected recipient = %+v, %v, want the rejection and no dot", res, err)
	}
	big := message("x\r\n", "a@them.example")
	big.Size = e.MaxSize + 1
	if res, err = c.Send(ctx, big); err != nil || res.Mail.Code != 552 {
		t.Fatalf("Send() above the SIZE limit = %+v, %v, want 552", res, err)
	}
	c.Quit(ctx)
	var got []string
	for _, content := range server.AwaitMessages(t, len(bodies)) {
		got = append(got, smtptest.MessageBody(content))
	}
	for i, body := range bodies {
		if !slices.Contains(got, strings.ReplaceAll(body, "\r\n", "\n")) {
			t.Errorf("message %d did not arrive as it was sent", i)
		}
	}
}
