package sendapi

import (
	"context"
	"maps"
	"slices"
	"time"

	"quorumta/admin/api"
)

const (
	// maxCountTime is how long a count runs before it returns a partial result and a cursor.
	maxCountTime = 10 * time.Second
	// maxGroups is the number of groups at which it does the same.
	maxGroups = 10_000
)

// countMessages handles MessageCount: it counts the matches of a search by tag value and state.
func (s *Server) countMessages(ctx context.Context, q *Count) (*Counted, error) {
	out := &Counted{Groups: []Group{}, Cursor: q.Cursor}
	groups := map[string]Group{}
	for start := time.Now(); ; {
		found, err := s.o.Search(ctx, callerOf(ctx).application, api.SearchRequest{Query: q.Query, Cursor: out.Cursor, Limit: maxPageSize})
		if err != nil {
			return nil, err
		}
		for i := range found.Messages {
			m := &found.Messages[i]
			g, known := groups[m.Tags[q.ByTag]]
			if !known {
				g = Group{Text: m.Tags[q.ByTag], States: map[string]int{}}
			}
			g.Messages++
			g.States[string(m.State)]++
			groups[g.Text] = g
		}
		out.Missing = slices.Compact(slices.Sorted(slices.Values(append(out.Missing, found.Missing...))))
		out.Cursor = found.Cursor
		if out.Cursor == "" || time.Since(start) > maxCountTime || len(groups) >= maxGroups {
			break
		}
	}
	for _, text := range slices.Sorted(maps.Keys(groups)) {
		out.Groups = append(out.Groups, groups[text])
	}
	return out, nil
}
