package smtpclient

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorumta/delivery/uplink"
	"quorumta/internal/testenv"
)

// watchedPair returns both ends of a TCP connection whose client has a short stall timeout.
func watchedPair(t *testing.T) (client, server *socket) {
	testenv.SkipIfShort(t, "waits for the kernel's retransmissions")
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	dialed, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = dialed.Close() })
	accepted, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = accepted.Close() })
	client = wrapSocket(dialed)
	client.watch(new(uplink.Link).NewPath(), time.Second)
	return client, newSocket(accepted)
}

// writeAndDropPackets sends the server's last words, and makes it lose all packets that arrive afterward.
func writeAndDropPackets(t *testing.T, server *socket, text string) {
	_, err := server.Write([]byte(text))
	var filterErr error
	controlErr := server.raw.Control(func(fd uintptr) {
		dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET}}
		filterErr = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll)
	})
	if err := errors.Join(err, controlErr, filterErr); err != nil {
		t.Fatal(err)
	}
}

func TestUnacknowledgedDataIsToldFromAMissingReply(t *testing.T) {
	for _, lost := range []bool{false, true} {
		client, server := watchedPair(t)
		if lost {
			writeAndDropPackets(t, server, "354 go\r\n")
		}
		if _, err := client.Write([]byte(".\r\n")); err != nil {
			t.Fatal(err)
		}
		testenv.PollEvery(t, 10*time.Millisecond, time.Minute, "an acknowledgment or a retransmission", func() bool {
			sample, open := client.Sample()
			return !open || (lost && sample.Timeouts > 0) || (!lost && sample.AckedBytes > 1)
		})
		if got := client.abortIfRetransmitting(); got != lost {
			t.Errorf("abortIfRetransmitting() = %v, want %v", got, lost)
		}
	}
}

func TestLostPacketsAbortTheSession(t *testing.T) {
	client, server := watchedPair(t)
	writeAndDropPackets(t, server, "220 hello\r\n")
	if _, err := Greet(t.Context(), client, Options{Hostname: "us.example", Timeouts: Timeouts{Hello: time.Minute}}); !errors.Is(err, errStalled) {
		t.Errorf("the session has ended with %v", err)
	}
}

func TestRetransmissionPauseIsLimited(t *testing.T) {
	client, _ := watchedPair(t)
	expect := func(state string, pauseMillis, userTimeoutMillis, linear int) {
		for option, want := range map[int]int{
			unix.TCP_RTO_MAX_MS: pauseMillis, unix.TCP_USER_TIMEOUT: userTimeoutMillis, unix.TCP_THIN_LINEAR_TIMEOUTS: linear,
		} {
			var got int
			var optionErr error
			if err := client.raw.Control(func(fd uintptr) { got, optionErr = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, option) }); err != nil {
				t.Fatal(err)
			}
			if !errors.Is(optionErr, unix.ENOPROTOOPT) && got != want { // older kernels lack TCP_RTO_MAX_MS
				t.Errorf("%s, option %d is %d (%v), want %d", state, option, got, optionErr, want)
			}
		}
	}
	expect("at first", 15_000, 0, 0)
	client.Probe(time.Second)
	expect("while probing", 1000, 600_000, 1)
	client.Probe(0)
	expect("after probing", 15_000, 0, 0)
}

func TestClosedWindowIsNoStall(t *testing.T) {
	client, _ := watchedPair(t)
	_ = client.SetDeadline(time.Now().Add(2500 * time.Millisecond))
	if _, err := client.Write(make([]byte, 64<<20)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the write has ended with %v", err)
	}
}
