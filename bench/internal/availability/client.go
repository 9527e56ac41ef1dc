package availability

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"net/smtp"
	"sync"
	"time"

	"quorumta/internal/system/ctxtime"
)

const (
	sendInterval = 200 * time.Millisecond
	// clientTimeout limits a message, from connecting to the final reply. It is shorter than an outage, which TCP
	// would otherwise hide by retransmitting.
	clientTimeout = 10 * time.Second
)

// submission is the only attempt to send a message.
type submission struct {
	id      string
	started time.Time
	// err is nil if the message was acknowledged.
	err error
}

// sendFor sends messages at a fixed rate, each on its own connection, and waits for their results.
func (r *relay) sendFor(ctx context.Context, duration, timeout time.Duration) []submission {
	all := make([]submission, duration/sendInterval)
	start := time.Now()
	var clients sync.WaitGroup
	for i := range all {
		if ctxtime.Wait(ctx, time.Until(start.Add(time.Duration(i)*sendInterval))) != nil {
			break
		}
		all[i] = submission{id: fmt.Sprint("device-", i+1), started: time.Now()}
		clients.Go(func() { all[i].err = r.send(ctx, all[i].id, timeout) })
	}
	clients.Wait()
	return all
}

// send submits one message to the floating address.
func (r *relay) send(ctx context.Context, id string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var conn net.Conn
	err := r.client.Do(func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", netip.AddrPortFrom(r.holder.floating, 25).String())
		return err
	})
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	c, err := smtp.NewClient(conn, "")
	if err != nil {
		return err
	}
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
	if err := w.Close(); err != nil {
		return err
	}
	_ = c.Quit() // the message has been acknowledged
	return nil
}
