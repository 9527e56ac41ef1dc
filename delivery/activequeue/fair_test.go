package activequeue

import "testing"

func TestShardsTakeTurns(t *testing.T) {
	var f fairQueue
	own, other := Leadership{1, 7}, Leadership{2, 3}
	for range 1000 {
		f.push(&Job{Leadership: own, Sender: "a@example"})
	}
	f.push(&Job{Leadership: other, Sender: "a@example"})
	f.pop()
	if j := f.pop(); j.Leadership != other {
		t.Error("the second shard's mail waits behind the whole backlog of the first")
	}
}

func TestSingleMessageDoesNotWaitBehindMailing(t *testing.T) {
	var f fairQueue
	for range 1000 {
		f.push(&Job{ID: "list", Sender: "a@example", IsBulk: true})
	}
	f.push(&Job{ID: "one", Sender: "a@example"})
	f.pop()
	if j := f.pop(); j.ID != "one" {
		t.Error("a single message waits behind the same sender's mailing")
	}
}
