package wire

import (
	"io"
	"net"
	"testing"
	"time"
)

// A client that has sent QUIT may close its sending side and still wait for our replies.
func TestClientWithPendingInputIsNotDisconnected(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, s := wrapSocket(conn)
	if s.peerClosed(false) {
		t.Error("peerClosed() = true for a silent client, want false")
	}
	if _, err := io.WriteString(client, "QUIT\r\n"); err != nil {
		t.Fatal(err)
	}
	if err := client.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	quit := make([]byte, 6)
	if _, err := io.ReadFull(conn, quit[:1]); err != nil {
		t.Fatal(err)
	}
	if s.peerClosed(false) || s.peerClosed(true) {
		t.Error("peerClosed() = true with QUIT pending, want false")
	}
	if _, err := io.ReadFull(conn, quit[1:]); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); !s.peerClosed(false); { // the FIN follows the data
		if time.Now().After(deadline) {
			t.Fatal("peerClosed() = false after the client closed its side, want true")
		}
	}
}
