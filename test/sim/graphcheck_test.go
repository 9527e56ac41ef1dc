package sim_test

import (
	"context"
	"fmt"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// maxGenerations is the longest chain of generated messages: a bounce and a double bounce.
	maxGenerations = 2
	// A recipient is in a tight loop if it is claimed more than maxClaims times in claimWindow.
	// The retry interval is 5 s, each retry may try two upstreams, and failovers add attempts.
	maxClaims   = 20
	claimWindow = 10 * time.Second
)

// checkEarly waits for the graph's load to end, and checks the history so far if it can be read. A
// queue with a bounce loop would otherwise run until drainTime.
func (g *mailGraph) checkEarly(c *Cluster) {
	if g != nil {
		g.sending.Wait()
		time.Sleep(2 * time.Second) // of virtual time: history has wrong times until a leader sees that its clock was corrected
		_ = checkHistory(c)         // check reads it again
	}
}

// check checks PROTOCOL 58 and 59 against the history of all messages, once the queue is empty.
func (g *mailGraph) check(c *Cluster) {
	if g == nil {
		return
	}
	err := checkHistory(c)
	for end := time.Now().Add(10 * time.Second); err != nil && time.Now().Before(end); err = checkHistory(c) {
		time.Sleep(100 * time.Millisecond) // leadership may be moving
	}
	if err != nil {
		c.log.complain("read the history: %v", err)
	}
}

// checkHistory complains of violations. It does nothing in a run that has already failed.
func checkHistory(c *Cluster) error {
	if c.log.failed() {
		return nil
	}
	p := c.process(c.names[0])
	if p == nil {
		return fmt.Errorf("%s is not running", c.names[0])
	}
	histories := map[mail.MessageID][]state.Record{}
	err := p.queue.EachRecord(context.Background(), "", false, func(r state.Record) bool {
		if a, ok := r.Event.(*event.Accepted); ok && a.ID == r.ID || len(histories[r.ID]) > 0 {
			histories[r.ID] = append(histories[r.ID], r)
		}
		return true
	})
	if err != nil {
		return err
	}
	for id, history := range histories {
		if n := generation(histories, id); n > maxGenerations {
			c.log.complain("BOUNCE LOOP: %s is generation %d of a chain of DSNs", id, n)
		}
		c.log.complainAll(checkTiming(history))
	}
	return nil
}

// generation returns the number of DSNs in the chain that leads to a message. A joint DSN replaces
// its cause, which is then removed, and so is no further generation.
func generation(histories map[mail.MessageID][]state.Record, id mail.MessageID) (n int) {
	for len(histories[id]) > 0 {
		cause := histories[id][0].Event.(*event.Accepted).Cause
		replaced := slices.ContainsFunc(histories[cause], func(r state.Record) bool { return r.Event.Kind() == event.KindRemoved })
		if cause != "" && !replaced {
			n++
		}
		id = cause
	}
	return n
}

// checkTiming reports a message that was processed before its release time or tried in a tight loop.
func checkTiming(history []state.Record) []string {
	accepted := history[0].Event.(*event.Accepted)
	claims := map[uint32][]time.Time{}
	for _, r := range history[1:] {
		switch r.Event.(type) {
		case *event.Claimed, *event.Expanded, *event.Failed:
			// Timestamps that advance at half speed have a resolution of 2 ms, and are rounded down.
			if accepted.Cause == "" && accepted.Due.Sub(r.At) > time.Millisecond {
				return []string{fmt.Sprintf("EARLY: %s was %s %v before its release time", r.ID, r.Event.Kind(), accepted.Due.Sub(r.At))}
			}
		}
		claimed, ok := r.Event.(*event.Claimed)
		if !ok {
			continue
		}
		for _, n := range claimed.Recipients {
			claims[n] = append(claims[n], r.At)
			if times := claims[n]; len(times) > maxClaims {
				// Timestamps stand still while the leader's clock is not trusted.
				if span := r.At.Sub(times[len(times)-1-maxClaims]); span > 0 && span < claimWindow {
					return []string{fmt.Sprintf("TIGHT LOOP: recipient %d of %s was claimed %d times in %v", n, r.ID, maxClaims+1, span)}
				}
			}
		}
	}
	return nil
}
