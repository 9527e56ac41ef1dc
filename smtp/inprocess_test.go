package smtp_test

import (
	"testing"

	"quorumta/smtp"
)

// A draining server refuses in-process connections.
func TestInProcessConnectionUsesCallerAccount(t *testing.T) {
	h := open(t, nil)
	conn, err := h.server.Connect("mx", smtp.AuthenticatedConn{Account: smtp.AccountName(4294967294)})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c := &client{t: t, conn: conn}
	c.expectReply("220")
	c.command("EHLO x", "250")
	if a := h.accepted(c.send("x\r\n")); a.Client.Login != "4294967294" || a.Client.Listener != "mx" {
		t.Errorf("Client = %+v, want login 4294967294 on listener mx", a.Client)
	}
	c.command("QUIT", "221")
	if _, err := h.server.Connect("other", smtp.AuthenticatedConn{}); err == nil {
		t.Error("Connect() to an unknown listener succeeded, want an error")
	}
	if err := h.server.Drain(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := h.server.Connect("mx", smtp.AuthenticatedConn{}); err == nil {
		t.Error("Connect() to a draining server succeeded, want an error")
	}
}
