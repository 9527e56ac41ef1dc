package node

import (
	"context"
	"maps"
	"slices"
	"time"

	"quorumta/config/value"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/query"
	"quorumta/queue/search/syntax"
)

const (
	// maxApplicationSample is how many earlier messages of each declared application "quorumta apply" replays. It replays
	// fewer, but at least one, if they would add up to more than impactMessages.
	maxApplicationSample = 20
	// samplePageSize and maxSamplePages limit the search for them.
	samplePageSize = 200
	maxSamplePages = 100
)

// latestHistory is the history from one message onward, and a sample of the earlier messages. It implements preview.History.
type latestHistory struct {
	*queue.Queue
	first mail.MessageID
	// sample is in chronological order.
	sample []query.History
}

// sampleApplications adds each application's last messages before h.first to the sample, so that a busy application cannot
// hide a quiet one. complete is false if it has not found out about all of them.
func (h *latestHistory) sampleApplications(ctx context.Context, applications []value.Application, deadline time.Time) (complete bool, err error) {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	wanted := map[string]int{}
	for _, a := range applications {
		wanted[a.Name] = min(max(impactMessages/len(applications), 1), maxApplicationSample)
	}
	var ids []mail.MessageID
	cursor := string(h.first)
	lacksShards := false
	for page := 0; page < maxSamplePages && cursor != "" && len(wanted) > 0 && !lacksShards; page++ {
		found, err := h.Search(ctx, syntax.Query{Scope: &syntax.Scope{Apps: slices.Sorted(maps.Keys(wanted))}}, cursor, samplePageSize)
		if err != nil {
			return false, err
		}
		for _, m := range found.Messages {
			if wanted[m.Owner] > 0 {
				wanted[m.Owner]--
				ids = append(ids, m.ID)
			}
		}
		maps.DeleteFunc(wanted, func(_ string, count int) bool { return count == 0 })
		cursor = found.Cursor
		lacksShards = len(found.Missing) > 0
	}
	slices.Reverse(ids)
	histories, err := h.HistoriesOf(ctx, ids)
	for _, records := range histories {
		if len(records) > 0 { // otherwise it has just expired
			h.sample = append(h.sample, query.History{Records: records})
		}
	}
	return !lacksShards && (cursor == "" || len(wanted) == 0), err
}

// EachHistory implements preview.History.
func (h *latestHistory) EachHistory(ctx context.Context, s query.Span, f func(*query.History) error) ([]uint16, error) {
	for i := range h.sample {
		if err := f(&h.sample[i]); err != nil {
			return nil, err
		}
	}
	s.From = max(s.From, h.first)
	return h.Queue.EachHistory(ctx, s, f)
}
