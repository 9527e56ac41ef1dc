package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/state"
)

const (
	callAges rpc.Method[agesRequest, agesResponse] = "queue.ages"
	// maxCounted is the number of messages that a shard scans for one response.
	maxCounted = 10000
)

// AgeBounds are the upper bounds of the age buckets, the same as in Postfix's qshape.
var AgeBounds = [...]time.Duration{
	5 * time.Minute, 10 * time.Minute, 20 * time.Minute, 40 * time.Minute, 80 * time.Minute,
	160 * time.Minute, 320 * time.Minute, 640 * time.Minute, 1280 * time.Minute,
}

// AgeHistogram is a histogram of queued recipients by message age: one bucket for each of AgeBounds, and one for older
// messages.
type AgeHistogram [len(AgeBounds) + 1]uint64

// Sum returns the total of all buckets.
func (a AgeHistogram) Sum() (n uint64) {
	for _, part := range a {
		n += part
	}
	return n
}

func (a *AgeHistogram) add(o AgeHistogram) {
	for i, n := range o {
		a[i] += n
	}
}

// The keys by which recipients can be grouped. The host is the one tried last, or "" if none has been tried.
const (
	byDomain = "domain"
	byHost   = "host"
	bySender = "sender"

	byApplication = "application"
)

// AgeGroup is the age histogram of one domain, host, sender or application.
type AgeGroup struct {
	Name string
	Ages AgeHistogram
}

// SelectionCounts holds the counts of the selected messages. Groups is sorted by recipient count, largest first.
type SelectionCounts struct {
	Totals
	Groups []AgeGroup
}

// agesRequest asks a shard to count the selected messages whose ID is greater than After.
type agesRequest struct {
	Shard     uint16         `json:"shard"`
	Selection Selection      `json:"selection"`
	GroupBy   string         `json:"by,omitempty"`
	After     mail.MessageID `json:"after,omitempty"`
}

func (r agesRequest) shardID() uint16 { return r.Shard }

// agesResponse covers all messages up to and including Until. More is set if there are queued messages after
// that.
type agesResponse struct {
	Totals Totals                  `json:"totals"`
	Groups map[string]AgeHistogram `json:"groups"`
	Until  mail.MessageID          `json:"until"`
	More   bool                    `json:"more"`
	// GroupBy repeats the request's. Release 28b0bacb checks it.
	GroupBy string `json:"by,omitempty"`
}

// serveAges counts one page of selected messages in this node's replica.
func (client *Client) serveAges(ctx context.Context, req agesRequest) (agesResponse, error) {
	c := agesResponse{Groups: map[string]AgeHistogram{}, GroupBy: req.GroupBy}
	now := client.o.Now()
	matches, err := client.compile(req.Selection, now)
	if err != nil {
		return c, err
	}
	scanned := 0
	viewErr := client.o.Replicas.View(req.Shard, func(r state.Reader) {
		state.EachMessage(r, req.After, func(m *state.Message) bool {
			if scanned == maxCounted || client.isScanOverdue(now, scanned) || ctx.Err() != nil {
				c.More = true
				return false
			}
			scanned++
			c.Until = m.Accepted.ID
			var selected bool
			selected, err = matches(m, historyIn(r, m.Accepted.ID))
			if selected {
				m = req.Selection.view(nil, m).Message
				c.Totals.count(m, req.Selection.State, now)
				c.addToGroups(m, req, now)
			}
			return err == nil
		})
	})
	return c, errors.Join(viewErr, err, ctx.Err())
}

// count adds m to the totals under the state name, or under its current state if name is empty.
func (t *Totals) count(m *state.Message, name string, now time.Time) {
	t.Total++
	if m.Suspended {
		t.Restored++
	}
	switch cmp.Or(name, State(m, now)) {
	case "held":
		t.Held++
	case "in_flight":
		t.InFlight++
	case "due":
		t.Due++
	default:
		t.Deferred++
	}
}

func (t *Totals) add(o Totals) {
	t.Total += o.Total
	t.Due += o.Due
	t.Deferred += o.Deferred
	t.Held += o.Held
	t.InFlight += o.InFlight
	t.Restored += o.Restored
	t.Suspended = append(t.Suspended, o.Suspended...)
}

// addToGroups adds m's queued recipients to their groups. If the selection names a domain, only that domain's
// recipients count.
func (resp *agesResponse) addToGroups(m *state.Message, req agesRequest, now time.Time) {
	if req.GroupBy == "" {
		return
	}
	column, older := slices.BinarySearch(AgeBounds[:], now.Sub(m.At))
	if older { // an age equal to a bound belongs to the next bucket
		column++
	}
	for i := range m.Recipients {
		r := &m.Recipients[i]
		domain := mail.Fold(r.Address.Domain)
		if !r.Phase.IsQueued() || (req.Selection.Domain != "" && domain != mail.Fold(req.Selection.Domain)) {
			continue
		}
		name := domain
		switch req.GroupBy {
		case byHost:
			name = r.Host
		case bySender:
			name = m.Accepted.Envelope.From.String()
		case byApplication:
			name = m.Accepted.Owner().String()
		}
		ages := resp.Groups[name]
		ages[column]++
		resp.Groups[name] = ages
	}
}

// CountSelected counts the selected messages of all shards. Unless groupBy is empty, it also groups their queued
// recipients by domain, host, sender or application.
func (client *Client) CountSelected(ctx context.Context, s Selection, groupBy string) (SelectionCounts, error) {
	var all SelectionCounts
	if !slices.Contains([]string{"", byDomain, byHost, bySender, byApplication}, groupBy) {
		return all, fmt.Errorf("recipients can be grouped by %s, %s, %s or %s, but not by %q", byDomain, byHost, bySender, byApplication, groupBy)
	}
	if _, err := client.compile(s, client.o.Now()); err != nil {
		return all, err
	}
	shards, err := client.shards()
	if err != nil {
		return all, err
	}
	var (
		mu     sync.Mutex // guards all, groups and errs
		groups = map[string]AgeHistogram{}
		errs   []error
		wg     sync.WaitGroup
	)
	for _, id := range shards {
		wg.Go(func() {
			for req := (agesRequest{Shard: id, Selection: s, GroupBy: groupBy}); ; {
				c, stale, err := queryLeader(ctx, client, id, methodFor(req.Selection.Query, callAges), client.serveAges, req)
				mu.Lock()
				all.add(c.Totals)
				for name, ages := range c.Groups {
					ages.add(groups[name])
					groups[name] = ages
				}
				if stale && !slices.Contains(all.Stale, id) {
					all.Stale = append(all.Stale, id)
				}
				if err != nil {
					errs = append(errs, err)
				}
				mu.Unlock()
				req.After = c.Until
				if err != nil || !c.More {
					return
				}
			}
		})
	}
	wg.Wait()
	slices.Sort(all.Stale)
	for name, ages := range groups {
		all.Groups = append(all.Groups, AgeGroup{name, ages})
	}
	slices.SortFunc(all.Groups, func(a, b AgeGroup) int {
		return cmp.Or(cmp.Compare(b.Ages.Sum(), a.Ages.Sum()), cmp.Compare(a.Name, b.Name))
	})
	return all, errors.Join(errs...)
}
