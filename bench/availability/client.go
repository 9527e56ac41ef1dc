package availability

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"net/smtp"
	"os"
	"sync"
	"time"

	"quorumta/bench/inject"
	"quorumta/internal/timeutil"
)

const (
	sendInterval = 200 * time.Millisecond
	// replyTimeout is how long the patient client waits for the connection, and for each reply.
	replyTimeout = 60 * time.Second
	// shortClientTimeout is how long the impatient client waits from connecting to the final reply. It is shorter than
	// an outage, which TCP would otherwise hide by retransmitting.
	shortClientTimeout = 10 * time.Second
)

// expireARPEntries makes a host forget an address within about three seconds of its last answer. A device that seldom
// sends has no entry at all, so its connections fail at once while no machine has the address. With Linux's defaults,
// the steady client would instead repeat its SYN until the outage is over.
func expireARPEntries(h *inject.Host) error {
	settings := map[string]string{"base_reachable_time_ms": "1000", "delay_first_probe_time": "1", "ucast_solicit": "1"}
	return h.Do(func() error {
		for name, value := range settings {
			if err := os.WriteFile("/proc/sys/net/ipv4/neigh/eth0/"+name, []byte(value), 0o644); err != nil {
				return fmt.Errorf("shorten the client's ARP timeouts: %w", err)
			}
		}
		return nil
	})
}

// submission is the patient client's only attempt to send a message. Its duration shows whether the impatient client
// would have given up. Separate sessions for that client would exceed Postfix's default process limit in a pause.
type submission struct {
	id      string
	started time.Time
	// duration is the time until the final reply or the error.
	duration time.Duration
	// err is nil if the message was acknowledged.
	err error
}

// failsWithin reports whether a client with the given timeout for the whole message gets no acknowledgment.
func (s submission) failsWithin(timeout time.Duration) bool {
	return s.err != nil || s.duration > timeout
}

// sendFor sends messages at a fixed rate, each on its own connection, and waits for their results.
func (r *relay) sendFor(ctx context.Context, duration time.Duration) []submission {
	all := make([]submission, duration/sendInterval)
	start := time.Now()
	var clients sync.WaitGroup
	for i := range all {
		if timeutil.SleepErr(ctx, time.Until(start.Add(time.Duration(i)*sendInterval))) != nil {
			break
		}
		clients.Go(func() { all[i] = r.submit(ctx, fmt.Sprint("device-", i+1)) })
	}
	clients.Wait()
	return all
}

// submit sends one message to the floating address.
func (r *relay) submit(ctx context.Context, id string) submission {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := submission{id: id, started: time.Now()}
	c, err := r.connect(ctx)
	if err == nil {
		err = send(c, id)
	}
	s.duration = time.Since(s.started)
	s.err = err
	if err == nil {
		_ = c.Quit() // the message has been acknowledged
	}
	return s
}

// connect opens a session, which is closed when ctx ends.
func (r *relay) connect(ctx context.Context) (*smtp.Client, error) {
	dialer := net.Dialer{Timeout: replyTimeout, KeepAlive: -1}
	var conn net.Conn
	err := r.client.Do(func() (err error) {
		conn, err = dialer.DialContext(ctx, "tcp", netip.AddrPortFrom(r.addressHolder.floating, 25).String())
		return err
	})
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	return smtp.NewClient(readTimeoutConn{conn}, "")
}

// send runs one mail transaction.
func send(c *smtp.Client, id string) error {
	if err := c.Mail("ups@client.example"); err != nil {
		return err
	}
	if err := c.Rcpt("ops@sink.example"); err != nil {
		return err
	}
	w, err := c.Data()
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintf(w, "X-Bench-ID: %s\r\nSubject: On battery\r\n\r\nThe power has failed.\r\n", id); err != nil {
		return err
	}
	return w.Close()
}

// readTimeoutConn is a connection on which each read may take replyTimeout.
type readTimeoutConn struct{ net.Conn }

// Read implements io.Reader.
func (c readTimeoutConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(replyTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}
