package sockio

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// connect returns the ends of a loopback connection. The first has a small send buffer, so its writes are partial.
func connect(t *testing.T) (local, remote *net.TCPConn) {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	local, err = net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = local.Close() })
	remote, err = l.AcceptTCP()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = remote.Close() })
	if err := local.SetWriteBuffer(32 << 10); err != nil {
		t.Fatal(err)
	}
	return local, remote
}

func TestDataArrivesIntact(t *testing.T) {
	want := make([]byte, 1<<20)
	_, _ = rand.Read(want)
	for _, size := range []int{999, maxDirectBytes, maxDirectBytes + 1} {
		local, remote := connect(t)
		go func() {
			defer local.Close()
			for chunk := range slices.Chunk(want, size) {
				if n, err := Wrap(local).Write(chunk); n != len(chunk) || err != nil {
					t.Errorf("Write(%d bytes) = %d, %v", len(chunk), n, err)
				}
			}
		}()
		if got, err := io.ReadAll(Wrap(remote)); err != nil || !bytes.Equal(got, want) {
			t.Errorf("writes of %d bytes: received %d bytes and error %v, want the %d that were sent", size, len(got), err, len(want))
		}
	}
}

func TestTimedOutWriteCountsItsBytes(t *testing.T) {
	local, remote := connect(t)
	err := local.SetWriteDeadline(time.Now().Add(50 * time.Millisecond))
	sent := 0
	for err == nil {
		var n int
		n, err = Wrap(local).Write(make([]byte, maxDirectBytes))
		sent += n
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("Write() = %v, want a timeout", err)
	}
	_ = local.Close()
	if got, err := io.ReadAll(remote); len(got) != sent || err != nil {
		t.Errorf("received %d bytes and error %v, want %d bytes", len(got), err, sent)
	}
}

// describeResults reads from and then writes to c, and returns the results without the addresses.
func describeResults(c net.Conn) string {
	var text string
	for _, op := range []func([]byte) (int, error){c.Read, c.Write} {
		n, err := op(make([]byte, 1))
		text += fmt.Sprintf("%d, %v (%T, %T, timeout %v); ", n, err, err, errors.Unwrap(err), os.IsTimeout(err))
	}
	return strings.ReplaceAll(text, fmt.Sprintf("%v->%v", c.LocalAddr(), c.RemoteAddr()), "ADDRESSES")
}

func TestErrorsMatchPackageNet(t *testing.T) {
	for name, disturb := range map[string]func(local, remote *net.TCPConn){
		"closed":            func(local, _ *net.TCPConn) { _ = local.Close() },
		"closed while read": func(local, _ *net.TCPConn) { time.AfterFunc(time.Millisecond, func() { _ = local.Close() }) },
		"deadline":          func(local, _ *net.TCPConn) { _ = local.SetDeadline(time.Now()) },
		"end of input":      func(_, remote *net.TCPConn) { _ = remote.CloseWrite() },
		"reset": func(_, remote *net.TCPConn) {
			_ = remote.SetLinger(0)
			_ = remote.Close()
		},
	} {
		local, remote := connect(t)
		disturb(local, remote)
		want := describeResults(local)
		local, remote = connect(t)
		disturb(local, remote)
		if got := describeResults(Wrap(local)); got != want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, want)
		}
	}
}
