package queue

import (
	"context"
	"fmt"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// distant is a way to a shard that another node leads.
type distant struct {
	clusterTransport
	asked event.Entry
}

func (d *distant) Leader(uint16) string { return "n2" }

func (d *distant) Call(_ context.Context, _, _ string, request []byte) (reply []byte, err error) {
	d.asked, err = event.Decode(request)
	return []byte{byte(state.Applied)}, err
}

// While members of level 6 are there, one of them may lead: it would refuse a field that it does not
// know.
func TestALeaderIsAskedInWordsOfTheLevel(t *testing.T) {
	for _, level := range []int{6, event.Newest} {
		way := &distant{}
		all := &shards{q: &Queue{o: Options{Level: func() int { return level }}}, node: way}
		removed := &event.Removed{By: "quorumta", Recalled: true}
		v := all.Propose(t.Context(), 1, event.Group{ID: mail.NewMessageID(time.Now(), 1, [5]byte{}), Events: []event.Event{removed}})
		if v.Err != nil || v.Result != state.Applied {
			t.Fatalf("%+v", v)
		}
		if got := way.asked.Groups[0].Events[0].(*event.Removed); got.Recalled != (level >= 7) || !removed.Recalled {
			t.Errorf("level %d: asked for %+v", level, got)
		}
	}
}

// An outcome that is not known stays so, whatever has led to it: here and at the node that has asked.
func TestAnUnknownOutcomeIsNoRefusal(t *testing.T) {
	for _, why := range []error{cluster.ErrDiskFull, cluster.ErrNotLeader} {
		if v := (batch.Verdict{Err: classifyProposeError(fmt.Errorf("%w: %w", cluster.ErrUnknownOutcome, why))}); v.NotProposed() {
			t.Errorf("%v", v.Err)
		}
		if v := (batch.Verdict{Err: classifyProposeError(why)}); !v.NotProposed() {
			t.Errorf("%v", v.Err)
		}
	}
}
