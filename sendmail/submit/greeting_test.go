package submit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// greetingAfter returns a node that greets after a delay, or refuses the connection if that is negative.
func greetingAfter(delay time.Duration) Node {
	return Node{Name: delay.String(), Dial: func(context.Context) (net.Conn, error) {
		if delay < 0 {
			return nil, errors.New("refused")
		}
		client, server := net.Pipe()
		timer := time.AfterFunc(delay, func() { _, _ = io.WriteString(server, "220 ready\r\n") })
		go func() { // the test fails unless the client closes the connection
			_, _ = io.Copy(io.Discard, server)
			timer.Stop()
		}()
		return client, nil
	}}
}

func TestNodesAreUsedInTheOrderOfTheirGreetings(t *testing.T) {
	const s, outage = time.Second, 45 * time.Second
	for _, x := range []struct {
		delays []time.Duration
		limit  time.Duration
		want   string
	}{
		{[]time.Duration{s, 0}, 7 * s, "1s at 1s, 0s at 1s, none at 1s"},
		{[]time.Duration{-s, outage, 0}, 7 * s, "-1s at 0s, 0s at 2s, late at 7s"},
		{[]time.Duration{5 * s, outage}, 7 * s, "5s at 5s, late at 7s"},
		{[]time.Duration{outage, outage, outage, outage, s}, 7 * s, "1s at 6.6s, late at 7s"},
		{[]time.Duration{outage, 20 * s}, 0, "20s at 22s, 45s at 45s, none at 45s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			sender := Sender{GreetingTimeout: x.limit}
			for _, delay := range x.delays {
				sender.Nodes = append(sender.Nodes, greetingAfter(delay))
			}
			nodes := sender.newGreetingRace(t.Context())
			defer nodes.close()
			start := time.Now()
			var got []string
			for {
				g, err := nodes.next()
				if err != nil {
					end := map[error]string{errNoNodesLeft: "none", errLateGreeting: "late"}[err]
					got = append(got, fmt.Sprint(end, " at ", time.Since(start)))
					break
				}
				got = append(got, fmt.Sprint(g.node.Name, " at ", time.Since(start)))
				g.close()
			}
			if strings.Join(got, ", ") != x.want {
				t.Errorf("%v: got %q, want %q", x.delays, got, x.want)
			}
		})
	}
}
