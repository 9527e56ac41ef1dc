package office

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// A message that is proposed twice is kept back until both entries are decided about, and the
// first decision holds for the second.
func TestWhoDecidesFirstDecidesForAll(t *testing.T) {
	id := mail.MessageID("a")
	for _, first := range []bool{true, false} {
		var a zoneWaitList
		a.enter(id, event.Key{})
		a.enter(id, event.Key{})
		if !a.has(id) || a.has("b") {
			t.Error("new mail may go out, or all waits")
		}
		if a.decide(id, first) != first || a.decide(id, !first) != first {
			t.Errorf("decided %v first, and then otherwise", first)
		}
		if a.has(id) == first {
			t.Errorf("taken %v, and kept back %v", first, a.has(id))
		}
		a.leave(id)
		if a.has(id) == first {
			t.Error("the second entry does not keep it back")
		}
		a.leave(id)
		if a.has(id) || len(a.ids) > 0 {
			t.Error("it is kept back for ever")
		}
	}
}

// oneZone is a cluster of which nobody knows that it has another.
type oneZone struct{}

// AwaitZones implements Zones.
func (oneZone) AwaitZones(context.Context, uint16, uint64) (bool, error) { return false, nil }

// lateZone is oneZone that answers when it is closed: until then mail is on its way.
type lateZone chan struct{}

// AwaitZones implements Zones.
func (z lateZone) AwaitZones(context.Context, uint16, uint64) (bool, error) {
	<-z
	return false, nil
}

// What was withdrawn is not taken when it is proposed again, also where members of level 6
// are there, who know no recalled messages.
func TestWhatWasWithdrawnIsNotTakenLater(t *testing.T) {
	for _, level := range []int{6, event.Newest} {
		s := newShard(t)
		s.office.opt.Level = func() int { return level }
		s.office.opt.Zones = oneZone{}
		id := mail.NewMessageID(time.Now(), 1, [5]byte{1})
		g := event.Group{ID: id, Events: []event.Event{&event.Accepted{
			ID: id, Envelope: mail.Envelope{Recipients: []mail.Recipient{{}}}, Size: 1, Digest: event.Digest{Sum: sha256.Sum256([]byte("x"))}, Content: []byte("x"),
		}}}
		for range 2 {
			if v := s.office.ProposeOne(t.Context(), g); v.Err != nil || v.Result != state.Abandoned {
				t.Errorf("level %d: %+v", level, v)
			}
		}
	}
}

// What has gone out is not withdrawn where its submitter has not heard that it was taken, and
// proposes it again while no other zone keeps up: its client would send it a second time.
func TestWhatWentOutStaysTaken(t *testing.T) {
	for name, after := range map[string][]event.Event{
		"delivered": {&event.Delivered{Recipients: []uint32{0}, Attempt: event.Attempt{Number: 1}}},
		"in flight": nil,
	} {
		s := newShard(t)
		id := mail.NewMessageID(time.Now(), 1, [5]byte{1})
		a := &event.Accepted{
			ID: id, Envelope: mail.Envelope{Recipients: []mail.Recipient{{}}}, Size: 1, Digest: event.Digest{Sum: sha256.Sum256([]byte("x"))}, Content: []byte("x"),
		}
		s.do(id, a)
		if _, err := s.office.Claim(t.Context(), id, []uint32{0}); err != nil {
			t.Fatal(err)
		}
		for _, e := range after {
			s.do(id, e)
		}
		s.running.Wait()
		s.office.opt.Zones = oneZone{}
		if v := s.office.ProposeOne(t.Context(), event.Group{ID: id, Events: []event.Event{a}}); v.Err != nil || v.Result != state.Duplicate {
			t.Errorf("%s: %+v", name, v)
		}
	}
}

// accepted is the n-th submission of the same message.
func accepted(n byte) event.Group {
	id := mail.NewMessageID(time.Now(), 1, [5]byte{n})
	return event.Group{ID: id, Events: []event.Event{&event.Accepted{
		ID: id, Envelope: mail.Envelope{Recipients: []mail.Recipient{{}}}, Size: 1, Digest: event.Digest{Sum: sha256.Sum256([]byte("x"))}, Content: []byte("x"),
		Submitter: event.Submitter{Seq: uint64(n)}, Key: event.Key{1},
	}}}
}

// A client that submits again what is here already hears at once that no other zone keeps up.
func TestNothingIsProposedOfWhatRepeats(t *testing.T) {
	s := newShard(t)
	first := accepted(1)
	s.do(first.ID, first.Events...)
	s.running.Wait()
	s.office.opt.Zones = oneZone{}
	if v := s.office.ProposeOne(t.Context(), accepted(2)); !v.NotProposed() || !errors.Is(v.Err, batch.ErrRepeats) {
		t.Errorf("%+v", v)
	}
}

// What is submitted again while the first is in one zone tells nobody that we have it. So the first can
// be withdrawn, whether it is on record when the second comes or on its way.
func TestWhatNobodyWasToldOfIsWithdrawn(t *testing.T) {
	for _, together := range []bool{false, true} {
		s := newShard(t)
		first, second := accepted(1), accepted(2)
		if !together {
			s.do(first.ID, first.Events...)
			s.running.Wait()
		}
		s.office.opt.Zones = oneZone{}
		if together {
			known := make(lateZone)
			s.office.opt.Zones = known
			one, two := s.office.enqueue(t.Context(), first), s.office.enqueue(t.Context(), second)
			close(known)
			v := []batch.Verdict{<-one, <-two}
			if v[0].Result != state.Abandoned || !errors.Is(v[1].Err, batch.ErrRepeats) {
				t.Errorf("together: %+v", v)
			}
			continue
		}
		if v := s.office.ProposeOne(t.Context(), second); !errors.Is(v.Err, batch.ErrRepeats) {
			t.Errorf("the second: %+v", v)
		}
		if v := s.office.ProposeOne(t.Context(), first); v.Err != nil || v.Result != state.Abandoned {
			t.Errorf("the first: %+v", v)
		}
	}
}

// twoZones is a cluster whose other zone has all.
type twoZones struct{}

// AwaitZones implements Zones.
func (twoZones) AwaitZones(context.Context, uint16, uint64) (bool, error) { return true, nil }

// Where another zone has the first one, its client is told of that.
func TestWhatIsInTwoZonesIsRepeated(t *testing.T) {
	s := newShard(t)
	s.office.opt.Zones = twoZones{}
	for n, want := range []state.Result{state.Applied, state.Repeated} {
		if v := s.office.ProposeOne(t.Context(), accepted(byte(n))); v.Err != nil || v.Result != want {
			t.Errorf("%+v, not %v", v, want)
		}
	}
	if len(s.office.zoneWaits.ids)+len(s.office.zoneWaits.keys) > 0 {
		t.Errorf("kept for ever: %+v", &s.office.zoneWaits)
	}
}

// leaving is a shard whose lead is lost as soon as something is to be withdrawn.
type leaving struct{ *shard }

// Commit implements batch.Shards.
func (l leaving) Commit(ctx context.Context, id uint16, term uint64, b []byte) ([]state.Result, error) {
	e, err := event.Decode(bytes.Clone(b))
	if err == nil && e.Groups[0].Events[0].Kind() == event.KindRemoved {
		time.AfterFunc(time.Millisecond, l.office.End)
		return nil, batch.ErrNoOffice
	}
	return l.shard.Commit(ctx, id, term, b)
}

// That a withdrawal was not proposed does not mean that of the message: it is on record, and another
// shard must not take it as well.
func TestWhatWasNotWithdrawnWasProposed(t *testing.T) {
	for range 20 { // the end of the office may come first, or what it refuses then
		s := newShard(t)
		s.office.opt.Shards = leaving{s}
		s.office.opt.Zones = oneZone{}
		g := accepted(1)
		v := s.office.ProposeOne(t.Context(), g)
		if _, open := s.office.Message(g.ID); !open {
			t.Fatal("it is not on record")
		}
		if v.Err == nil || v.NotProposed() {
			t.Fatalf("its submitter hears %+v", v)
		}
	}
}
