package smtp_test

import (
	"testing"

	"quorumta/smtp/caller"
)

// TestConnect: a connection from within the process is that of the account for which it is
// made, and a server that drains takes no more of them.
func TestConnect(t *testing.T) {
	h := open(t, nil)
	conn, err := h.server.Connect("mx", caller.Known{Account: caller.Name(4294967294)})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c := &client{t: t, conn: conn}
	c.hear("220")
	c.command("EHLO x", "250")
	if a := h.accepted(c.send("x\r\n")); a.Client.Login != "4294967294" || a.Client.Listener != "mx" {
		t.Errorf("Client = %+v, want login 4294967294 on listener mx", a.Client)
	}
	c.command("QUIT", "221")
	if _, err := h.server.Connect("other", caller.Known{}); err == nil {
		t.Error("there is no such listener")
	}
	if err := h.server.Drain(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := h.server.Connect("mx", caller.Known{}); err == nil {
		t.Error("a server that drains takes a connection")
	}
}
