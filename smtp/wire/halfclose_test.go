package wire

import (
	"io"
	"net"
	"testing"
	"time"
)

func TestScriptsAreToldFromClientsThatGiveUp(t *testing.T) {
	const envelope = "HELO x\r\nMAIL FROM:<a@example.org>\r\nRCPT TO:<b@example.org>\r\n"
	const message = envelope + "DATA\r\ntext\r\n.\r\n"
	for name, c := range map[string]struct {
		unread                 string
		afterMessage           bool
		inputDelay, closeDelay time.Duration
		want                   bool
	}{
		"QUIT with the dot":           {unread: "QUIT\r\n", afterMessage: true, want: true},
		"FIN a second after QUIT":     {unread: "quit\n", afterMessage: true, closeDelay: time.Second, want: true},
		"second message":              {unread: message + "QUIT\r\n", afterMessage: true, inputDelay: time.Minute, want: true},
		"whole session":               {unread: message + "QUIT\r\n", inputDelay: time.Minute, want: true},
		"whole session with bare LF":  {unread: "DATA\ntext\n.\nquit\n\n", want: true},
		"whole session with BDAT":     {unread: envelope + "BDAT 6 LAST\r\ntext\r\nQUIT\r\n", want: true},
		"no QUIT":                     {afterMessage: true},
		"later QUIT":                  {unread: "QUIT\r\n", afterMessage: true, inputDelay: time.Second},
		"pipelined QUIT and timeout":  {unread: "QUIT\r\n", afterMessage: true, closeDelay: 2 * time.Second},
		"whole session and timeout":   {unread: message + "QUIT\r\n", closeDelay: 2 * time.Second},
		"health check":                {unread: "QUIT\r\n"},
		"QUIT without a message":      {unread: envelope + "DATA\r\nQUIT\r\n"},
		"pipelined envelope, no QUIT": {unread: envelope + "DATA\r\n", afterMessage: true},
	} {
		in := finalInput{unread: []byte(c.unread), afterMessage: c.afterMessage, inputDelay: c.inputDelay, closeDelay: c.closeDelay}
		if got := in.isScript(); got != c.want {
			t.Errorf("%s: isScript() = %v, want %v", name, got, c.want)
		}
	}
}

// awaitingReply returns both ends of a connection on which the server has read a final dot, and the client has then sent
// the input and a FIN.
func awaitingReply(t *testing.T, input string) (c *Conn, server net.Conn, client *net.TCPConn) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(err)
	defer l.Close()
	client, err = net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
	must(err)
	t.Cleanup(func() { _ = client.Close() })
	server, err = l.Accept()
	must(err)
	t.Cleanup(func() { _ = server.Close() })
	c = NewConn(t.Context(), server, testOptions(&recorder{}))
	c.tx.open = true
	c.startTimeout(false)
	_, err = io.WriteString(client, ".\r\n")
	must(err)
	_, err = c.in.readLine(100)
	must(err)
	if time.Since(c.in.readAt) > time.Minute {
		t.Fatal("the time of the read was not recorded")
	}
	_, err = io.WriteString(client, input)
	must(err)
	must(client.CloseWrite())
	must(newCloseWatcher(server).AwaitPeerClose())
	return c, server, client
}

func TestHalfClosedScriptStaysUntilItResets(t *testing.T) {
	c, server, client := awaitingReply(t, "QUIT\r\n")
	c.in.readAt = time.Now() // however slow this test is, QUIT has not come later
	gone, resume := c.Suspend(server)
	<-gone
	if !resume() {
		t.Fatal("the script counts as disconnected")
	}
	if _, resume = c.Suspend(server); !resume() {
		t.Fatal("the script counts as disconnected in a second wait")
	}
	if line, err := c.in.readLine(100); string(line) != "QUIT" {
		t.Errorf("the next command is %q, %v; want QUIT", line, err)
	}
	gone, resume = c.Suspend(server)
	_ = client.SetLinger(0)
	_ = client.Close()
	<-gone
	if resume() {
		t.Error("the script counts as connected after a reset")
	}
}

func TestClientThatQuitsLaterHasGivenUp(t *testing.T) {
	c, server, _ := awaitingReply(t, "QUIT\r\n")
	c.in.readAt = c.in.readAt.Add(-time.Second)
	for range 2 {
		gone, resume := c.Suspend(server)
		<-gone
		if resume() {
			t.Fatal("the client counts as connected")
		}
		c.in.readAt = time.Now()
	}
}
