package query

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"quorumta/mail"
	"quorumta/queue/search"
	"quorumta/queue/search/syntax"
)

// Paging returns every match once and in order, with full pages, however the shards share them. The shards return
// little more than the pages need.
func TestSearchMergeFetchesWhatPagesNeed(t *testing.T) {
	const total = 10_000
	shards := []uint16{1, 2, 3, 4, 5, 6}
	random := rand.New(rand.NewPCG(1, 2))
	for name, shardOf := range map[string]func(n int) uint16{
		"even":       func(int) uint16 { return shards[random.IntN(6)] },
		"two shards": func(int) uint16 { return shards[random.IntN(2)] },
		"in runs":    func(n int) uint16 { return shards[n/700%6] },
	} {
		var want []mail.MessageID
		stored := map[uint16][]mail.MessageID{}
		for n := total; n > 0; n-- {
			id, shard := mail.MessageID(fmt.Sprintf("%020d", n)), shardOf(n)
			want, stored[shard] = append(want, id), append(stored[shard], id)
		}
		for _, limit := range []int{100, 1000} {
			var got []mail.MessageID
			fetched := 0
			for cursor := ""; ; {
				m := newSearchMerge(shards, mail.MessageID(cursor), limit)
				for len(m.pending) > 0 {
					var pages []search.Page
					for _, shard := range m.pending {
						p := searchIDs(stored[shard], m.request(shard, syntax.Query{}))
						fetched += len(p.Messages)
						pages = append(pages, p)
					}
					m.add(pages)
				}
				var page []search.Result
				page, cursor = m.result()
				for _, f := range page {
					got = append(got, f.ID)
				}
				if cursor == "" {
					break
				}
				if len(page) != limit {
					t.Fatalf("%s: a page has %d of %d matches", name, len(page), limit)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s, pages of %d: got %d matches, want all %d in order", name, limit, len(got), total)
			}
			if limit == 1000 && name == "even" && fetched > total*3/2 {
				t.Errorf("the shards returned %d matches for %d", fetched, total)
			}
		}
	}
}

// searchIDs answers a request from a shard's matches, which are sorted newest first.
func searchIDs(ids []mail.MessageID, req search.Request) (p search.Page) {
	for _, id := range ids {
		if req.Before != "" && id >= req.Before {
			continue
		}
		if p.Messages = append(p.Messages, search.Result{ID: id}); len(p.Messages) == req.Limit {
			p.Until, p.More = id, true
			break
		}
	}
	return p
}
