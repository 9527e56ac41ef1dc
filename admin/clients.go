package admin

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/stats"
	"quorumta/queue/event"
	"quorumta/queue/query"
)

const (
	// The default and the maximum of ClientsRequest.MaxSenders.
	defaultMaxSenders = 100
	maxSendersLimit   = 10_000
	// After every scanBatch messages, a scan of the history pauses for scanPause if the commit latency exceeds it.
	scanBatch = 1000
	scanPause = 200 * time.Millisecond
)

// ClientExaminer relates past mail to the running configuration, for one list of clients.
type ClientExaminer interface {
	// Hostnames returns api.ClientList.Hostnames, and Policy api.ClientList.Relay.
	Hostnames() []string
	Policy() *api.RelayPolicy
	// Examine implements stats.ClientTally.Examine.
	Examine(a *event.Accepted, found *api.ClientRelay) (senders []string)
}

// listClients summarizes the history of the caller's scope by client.
func (s *statistics) listClients(ctx context.Context, q *api.ClientsRequest) (*api.ClientList, error) {
	selected, err := stats.NewClientSelection(q.Listeners, q.Networks)
	if err != nil {
		return nil, invalidArgumentf("%v", err)
	}
	if q.MaxSenders < 0 || q.MaxSenders > maxSendersLimit {
		return nil, invalidArgumentf("the maximum number of senders must be between 1 and %d", maxSendersLimit)
	}
	now := time.Now()
	historyBegins := s.queue.HistoryStart()
	out := &api.ClientList{Until: api.Time{Time: now}, RetentionSeconds: int64(now.Sub(historyBegins).Round(time.Minute) / time.Second)}
	if scope := callerScope(ctx); scope != nil {
		out.Applications = scope.Apps
	}
	var span query.Span
	if q.Since != nil && q.Since.Unix() > 0 {
		span.From = query.FirstID(q.Since.Time)
	}
	tally := stats.NewClientTally(cmp.Or(q.MaxSenders, defaultMaxSenders))
	if callerScope(ctx) == nil { // a team sees nothing of the configuration
		examiner := s.newClientExaminer()
		out.Hostnames = examiner.Hostnames()
		if q.Relay {
			out.Relay = examiner.Policy()
			tally.Examine = examiner.Examine
		}
	}
	out.Missing, err = s.tallyHistory(ctx, span, &selected, tally)
	if err != nil {
		return nil, err
	}
	out.Clients = tally.Clients()
	for i := range out.Clients {
		c := &out.Clients[i]
		out.Messages += c.Messages
		if out.Since == nil || c.First.Before(out.Since.Time) {
			out.Since = new(c.First)
		}
	}
	// The history expires in whole days. A message that was queued for long outlives the other mail of its time.
	if completeSince := historyBegins.Truncate(24 * time.Hour); out.Since != nil && out.Since.Before(completeSince) {
		out.Since.Time = completeSince
	}
	out.FailedLookups = stats.ResolveClientNames(ctx, out.Clients, s.resolveName)
	return out, nil
}

// tallyHistory adds the selected messages of a span to tally, and returns the reasons why some may be missing.
func (s *statistics) tallyHistory(
	ctx context.Context, span query.Span, selected *stats.ClientSelection, tally *stats.ClientTally,
) (missing []string, err error) {
	scope := callerScope(ctx)
	scanned := 0
	staleShards, err := s.queue.EachHistory(ctx, span, func(h *query.History) error {
		scanned++
		// Pause while commits are slow, so that the scan yields to mail.
		if scanned%scanBatch == 0 && s.queue.CommitLatency() > scanPause {
			select {
			case <-time.After(scanPause):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		a := h.Accepted()
		at := h.Records[0].At
		if !stats.IsSubmitted(a) || !selected.Has(&a.Client) || (scope != nil && !scope.Has(a.Owner().String())) {
			return nil
		}
		if tally.IsFull() {
			missing = append(missing, "there are too many clients and senders, so it omits the mail after "+
				at.UTC().Format(time.RFC3339)+"; select a listener, a network or a shorter period")
			return query.ErrStopScan
		}
		if visible := s.messages.messageView(ctx, h.Records[:1], nil).History; len(visible) > 0 {
			tally.Add(visible[0].Event.(*event.Accepted), at)
		}
		return nil
	})
	if len(staleShards) > 0 {
		missing = append(missing, "it may lack the most recent mail, because no leader is reachable for shards "+strings.Trim(fmt.Sprint(staleShards), "[]"))
	}
	return missing, err
}
