package leak

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"sync"
	"syscall"
	"time"

	"quorumta/internal/testenv"
)

// waitingPerStep is how many clients wait before the greeting, at MAIL, and after the content.
const waitingPerStep = 20

// outageOperations make clients wait for a quorum.
var outageOperations = map[string]operation{"waiting clients": (*relay).waitOutAnOutage}

// waitOutAnOutage pauses the other nodes until all clients wait. Half of those disconnect, and the rest send their mail.
func (r *relay) waitOutAnOutage(serial int) error {
	var conns []net.Conn
	var rests []func() error
	defer func() {
		for _, conn := range conns {
			_ = conn.Close()
		}
	}()
	connect := func() *client {
		conn := r.dial("tcp", r.SMTP)
		conns = append(conns, conn)
		return newClient(conn)
	}
	for range waitingPerStep {
		c := connect()
		if err := c.Noop(); err != nil {
			return err
		}
		rests = append(rests, func() error { return c.sendAndQuit(serial, "bob@else.example") })
	}
	for range waitingPerStep {
		c := connect()
		envelope := errors.Join(c.Mail(sender, nil), c.Rcpt("bob@else.example", nil))
		content, err := c.Data()
		if err != nil {
			return errors.Join(envelope, err)
		}
		rests = append(rests, content.Close)
	}

	r.signalOthers(syscall.SIGSTOP)
	defer r.signalOthers(syscall.SIGCONT)
	r.awaitMetric(`quorumta_not_ready\{reason="no_quorum"\}`, 1)
	for range waitingPerStep {
		c := connect()
		rests = append(rests, func() error { return c.sendAndQuit(serial, "bob@else.example") })
	}
	errs := make([]error, len(rests))
	var sending sync.WaitGroup
	for i, rest := range rests {
		sending.Go(func() {
			if err := rest(); i%2 == 1 {
				errs[i] = err
			}
		})
	}
	r.awaitMetric("quorumta_smtp_waiting_clients", len(rests))
	for i := 0; i < len(conns); i += 2 {
		_ = conns[i].Close()
	}
	r.awaitMetric("quorumta_smtp_waiting_clients", len(rests)/2)
	r.signalOthers(syscall.SIGCONT)
	sending.Wait()
	return errors.Join(errs...)
}

func (r *relay) signalOthers(s syscall.Signal) {
	for _, n := range r.others {
		must(r.t, n.Signal(s))
	}
}

// awaitMetric waits until the series that matches a pattern has the value.
func (r *relay) awaitMetric(series string, want int) {
	testenv.Retry(r.t, waitTimeout, 200*time.Millisecond, func() error {
		response, err := http.Get("http://" + r.Metrics + "/metrics")
		if err != nil {
			return err
		}
		defer response.Body.Close()
		page, err := io.ReadAll(response.Body)
		match := regexp.MustCompile(`(?m)^` + series + ` (\d+)$`).FindSubmatch(page)
		if match == nil || string(match[1]) != strconv.Itoa(want) {
			return errors.Join(err, fmt.Errorf("got %q, want %s to be %d", match, series, want))
		}
		return nil
	})
}
