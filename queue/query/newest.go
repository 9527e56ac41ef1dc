package query

import (
	"context"
	"slices"
	"time"

	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/state"
	"quorumta/queue/state/keys"
)

const callNewest rpc.Method[newestRequest, newestResponse] = "queue.newest"

// newestRequest asks a replica for the IDs of the last Count messages before a time.
type newestRequest struct {
	Shard  uint16    `json:"shard"`
	Before time.Time `json:"before"`
	Count  int       `json:"count"`
}

// newestResponse holds IDs in ascending order.
type newestResponse struct {
	IDs []mail.MessageID `json:"ids"`
}

// NewestIDs returns the IDs of the last count messages before a time, queued or completed, in ascending order. Its
// cost hardly depends on the size of the history. A lagging replica may omit the most recent ones.
func (client *Client) NewestIDs(ctx context.Context, before time.Time, count int) ([]mail.MessageID, error) {
	shards, err := client.shards()
	if err != nil {
		return nil, err
	}
	var ids []mail.MessageID
	for _, shard := range shards {
		response, err := queryReplica(ctx, client, shard, callNewest, client.serveNewest, newestRequest{shard, before, count})
		if err != nil {
			return nil, err
		}
		ids = append(ids, response.IDs...)
	}
	return highestIDs(ids, count), nil
}

// serveNewest returns the newest IDs in this node's replica.
func (client *Client) serveNewest(_ context.Context, req newestRequest) (response newestResponse, err error) {
	err = client.o.Replicas.View(req.Shard, func(r state.Reader) { response.IDs = newestIDs(r, req.Before, req.Count) })
	return response, err
}

// newestIDs returns the last count IDs before end. The state can only be scanned forward, so it searches for a period
// that holds enough IDs, but not many more.
func newestIDs(r state.Reader, end time.Time, count int) []mail.MessageID {
	const growth = 8
	limit := 2 * count
	longest := end.Sub(time.Unix(0, 0))
	var tooShort, tooLong time.Duration
	period := min(time.Second, longest)
	for {
		ids := idsBetween(r, end.Add(-period), end, limit)
		switch {
		case len(ids) > limit:
			tooLong = period
		case len(ids) >= count || period == longest:
			return highestIDs(ids, count)
		default:
			tooShort = period
		}
		switch {
		case tooLong == 0:
			period = longest
			if tooShort < longest/growth {
				period = growth * tooShort
			}
		case tooLong-tooShort > time.Millisecond:
			period = tooShort + (tooLong-tooShort)/2
		default: // IDs have no finer resolution
			limit *= growth
			period = tooLong
			tooLong = 0
		}
	}
}

// idsBetween returns the IDs generated in a period, unordered. It stops once it has more than limit.
func idsBetween(r state.Reader, from, before time.Time, limit int) (ids []mail.MessageID) {
	add := func(id mail.MessageID) bool {
		ids = append(ids, id)
		return len(ids) <= limit
	}
	lo := FirstID(from)
	hi := FirstID(before)
	state.EachQueuedFrom(r, lo, hi, add)
	for _, day := range state.HistoryDays(r) {
		if day >= keys.DayOf(from) && len(ids) <= limit {
			state.EachCompleted(r, day, lo, hi, func(m state.CompletedMessage) bool { return add(m.ID) })
		}
	}
	return ids
}

// highestIDs sorts ids and returns the last count of them.
func highestIDs(ids []mail.MessageID, count int) []mail.MessageID {
	slices.Sort(ids)
	return ids[max(0, len(ids)-count):]
}
