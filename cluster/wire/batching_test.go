package wire

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

// countingConn counts reads and writes.
type countingConn struct {
	net.Conn
	reads, writes *atomic.Int64
}

func (c countingConn) Read(p []byte) (int, error) {
	c.reads.Add(1)
	return c.Conn.Read(p)
}

func (c countingConn) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

// handshake sets up both ends of a TLS connection as a port does.
func handshake(t testing.TB, out, in net.Conn) (near batchingTLSConn, far *tls.Conn) {
	ca := newAuthority(t)
	client, server := ca.config("a"), ca.config("b")
	client.ServerName = "b"
	pool := new(burstPool)
	underlying, buffered := &batchingConn{Conn: out, pool: pool}, &batchingConn{Conn: in, pool: pool}
	near, far = batchingTLSConn{tls.Client(underlying, client), underlying}, tls.Server(buffered, server)
	done := make(chan error, 1)
	go func() { done <- far.Handshake() }()
	if err := near.Handshake(); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	buffered.enableReadBuffer()
	return near, far
}

// The records of one write are sent together, up to burstSize, and arrive intact.
func TestRecordsOfAWriteGoOutTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out, in := net.Pipe()
		var reads, writes atomic.Int64
		near, far := handshake(t, countingConn{out, &reads, &writes}, in)
		defer near.Close()
		defer far.Close()
		got := make([]byte, 1<<20)
		send := func(n int) int64 {
			sent := make([]byte, n)
			_, _ = rand.Read(sent)
			before := writes.Load()
			done := make(chan error, 1)
			go func() {
				_, err := near.Write(sent)
				done <- err
			}()
			if _, err := io.ReadFull(far, got[:n]); err != nil {
				t.Fatal(err)
			}
			if err := <-done; err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(got[:n], sent) {
				t.Errorf("a write of %d bytes arrived with different content", n)
			}
			return writes.Load() - before
		}
		send(1 << 20) // TLS starts with small records
		for n, want := range map[int]int64{1: 1, recordSize: 1, recordSize + 1: 1, 50_000: 1, 1 << 20: 4} {
			if got := send(n); got != want {
				t.Errorf("%d bytes were sent in %d writes, want %d", n, got, want)
			}
		}
	})
}

// A large transfer takes few reads, and leaves neither end with a borrowed buffer.
func TestIdleConnectionHoldsNoBurstBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out, in := net.Pipe()
		var reads, writes atomic.Int64
		near, far := handshake(t, out, countingConn{in, &reads, &writes})
		defer near.Close()
		defer far.Close()
		go func() { _, _ = io.Copy(io.Discard, far) }()
		for range 2 { // TLS starts with small records
			reads.Store(0)
			if _, err := near.Write(make([]byte, 1<<20)); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		if reads.Load() > 8 {
			t.Errorf("1 MiB took %d reads, want at most 8", reads.Load())
		}
		if near.transport.out != nil {
			t.Error("the idle sender holds a buffer")
		}
		if far.NetConn().(*batchingConn).in.borrowed != nil {
			t.Error("the idle receiver holds a buffer")
		}
	})
}

func TestBurstReaderPassesOnDataAndErrors(t *testing.T) {
	content := make([]byte, 3*burstSize)
	_, _ = rand.Read(content)
	for _, src := range []io.Reader{bytes.NewReader(content), iotest.HalfReader(bytes.NewReader(content)), iotest.DataErrReader(bytes.NewReader(content))} {
		got, err := io.ReadAll(&burstReader{src: src, pool: new(burstPool), own: make([]byte, 1000)})
		if err != nil || !bytes.Equal(got, content) {
			t.Errorf("%T: read %d bytes, %v, want the content", src, len(got), err)
		}
	}
	r := &burstReader{src: iotest.TimeoutReader(bytes.NewReader(content)), pool: new(burstPool), own: make([]byte, 1000)}
	before, err := io.ReadAll(r)
	if !errors.Is(err, iotest.ErrTimeout) {
		t.Fatalf("got %v, want the timeout", err)
	}
	after, err := io.ReadAll(r)
	if err != nil || !bytes.Equal(append(before, after...), content) {
		t.Errorf("read %d bytes after a timeout, %v, want the rest", len(after), err)
	}
}

// Close does not wait for a stuck write.
func TestCloseDoesNotWaitForStuckWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out, in := net.Pipe()
		near, _ := handshake(t, out, in)
		done := make(chan error, 1)
		go func() {
			_, err := near.Write(make([]byte, 50_000)) // blocks, because the peer does not read
			done <- err
		}()
		synctest.Wait()
		start := time.Now()
		_ = near.Close()
		if err := <-done; err == nil {
			t.Error("Write() succeeded, want an error from Close()")
		}
		if elapsed := time.Since(start); elapsed > 0 {
			t.Errorf("Close() took %v, want no delay", elapsed)
		}
	})
}

// After a batch has failed, later writes fail too, because the peer could not decrypt them.
func TestWritesFailAfterFailedBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out, in := net.Pipe()
		near, far := handshake(t, out, in)
		defer far.Close()
		defer near.Close()
		_ = near.SetWriteDeadline(time.Now().Add(time.Second))
		if n, err := near.Write(make([]byte, 50_000)); err == nil || n != 0 {
			t.Errorf("Write() = %d, %v, want 0 and an error", n, err)
		}
		_ = near.SetWriteDeadline(time.Time{})
		if _, err := near.Write([]byte("x")); err == nil {
			t.Error("Write() after a failed batch succeeded, want an error")
		}
	})
}

// BenchmarkExchange measures sending an entry and its response over a socket.
func BenchmarkExchange(b *testing.B) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer l.Close()
	out, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		b.Fatal(err)
	}
	in, err := l.Accept()
	if err != nil {
		b.Fatal(err)
	}
	var reads, writes atomic.Int64
	near, far := handshake(b, countingConn{out, &reads, &writes}, countingConn{in, &reads, &writes})
	defer near.Close()
	entry, resp := make([]byte, 50_000), make([]byte, 64)
	go func() {
		defer far.Close()
		for got := make([]byte, len(entry)); ; {
			if _, err := io.ReadFull(far, got); err != nil {
				return
			}
			if _, err := far.Write(resp); err != nil {
				return
			}
		}
	}()
	b.SetBytes(int64(len(entry)))
	b.ReportAllocs()
	reads.Store(0)
	writes.Store(0)
	for b.Loop() {
		if _, err := near.Write(entry); err != nil {
			b.Fatal(err)
		}
		if _, err := io.ReadFull(near, resp); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(reads.Load())/float64(b.N), "reads/op")
	b.ReportMetric(float64(writes.Load())/float64(b.N), "writes/op")
}
