package smtpclient

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// writerTo returns the writer of a session on nc whose block timeout is a minute.
func writerTo(t *testing.T, nc net.Conn) timedWriter {
	c := &Conn{ctx: t.Context(), o: Options{Timeouts: Timeouts{Block: time.Minute}}}
	c.attach(nc)
	return timedWriter{c}
}

// A link must carry one block per timeout, however much is written at once.
func TestBlockTimeoutCoversOneBlockOfALargeWrite(t *testing.T) {
	for perBlock, want := range map[time.Duration]error{59 * time.Second: nil, 61 * time.Second: os.ErrDeadlineExceeded} {
		synctest.Test(t, func(t *testing.T) {
			client, server := net.Pipe()
			ended := make(chan error)
			go func() {
				var err error
				for err == nil {
					time.Sleep(perBlock)
					_, err = io.CopyN(io.Discard, server, blockSize)
				}
				close(ended)
			}()
			if _, err := writerTo(t, client).Write(make([]byte, burstSize)); !errors.Is(err, want) {
				t.Errorf("at %v per block, the write has ended with %v, want %v", perBlock, err, want)
			}
			_ = client.Close()
			<-ended
		})
	}
}

// waitingConn records the writes that can wait. The first one closes waiting.
type waitingConn struct {
	*net.TCPConn
	largest int
	waiting chan struct{}
}

func (c *waitingConn) Write(p []byte) (int, error) {
	if c.largest == 0 {
		close(c.waiting)
	}
	c.largest = max(c.largest, len(p))
	return c.TCPConn.Write(p)
}

func TestBurstContinuesInBlocksOnceTheSocketIsFull(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client, err := net.DialTCP("tcp", nil, listener.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	if err := errors.Join(client.SetWriteBuffer(burstSize), server.(*net.TCPConn).SetReadBuffer(burstSize)); err != nil {
		t.Fatal(err)
	}
	conn := &waitingConn{TCPConn: client, waiting: make(chan struct{})}
	received := make(chan []byte, 1)
	go func() {
		select {
		case <-conn.waiting:
		case <-t.Context().Done():
		}
		data, _ := io.ReadAll(server) // an error shows as missing data
		received <- data
	}()
	content := make([]byte, 32*burstSize)
	_, _ = rand.Read(content)
	if n, err := writerTo(t, conn).Write(content); n != len(content) || err != nil {
		t.Fatalf("Write() = %d, %v, want %d", n, err, len(content))
	}
	if conn.largest != blockSize {
		t.Fatalf("one timeout covered %d bytes, want %d", conn.largest, blockSize)
	}
	_ = client.Close()
	if !bytes.Equal(<-received, content) {
		t.Error("the content has changed")
	}
}
