package leader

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

// A message that is proposed twice is blocked until both entries are decided, and the first decision applies
// to both.
func TestFirstZoneDecisionAppliesToAllEntries(t *testing.T) {
	id := mail.MessageID("a")
	for _, first := range []bool{true, false} {
		var a zoneWaitList
		a.add(id, event.DedupKey{})
		a.add(id, event.DedupKey{})
		if !a.has(id) || a.has("b") {
			t.Error("has() is wrong: want true only for the entered message")
		}
		if a.decide(id, first) != first || a.decide(id, !first) != first {
			t.Errorf("decide() did not keep the first decision %v", first)
		}
		if a.has(id) == first {
			t.Errorf("accepted = %v, has() = %v, want opposite values", first, a.has(id))
		}
		a.remove(id)
		if a.has(id) == first {
			t.Error("has() changed while the second entry was pending")
		}
		a.remove(id)
		if a.has(id) || len(a.ids) > 0 {
			t.Error("the message is still blocked after both entries left")
		}
	}
}

// oneZone is a cluster in which no second zone confirms entries.
type oneZone struct{}

// AwaitZones implements Zones.
func (oneZone) AwaitZones(context.Context, uint16, uint64) (bool, error) { return false, nil }

// lateZone is like oneZone, but blocks until it is closed.
type lateZone chan struct{}

// AwaitZones implements Zones.
func (z lateZone) AwaitZones(context.Context, uint16, uint64) (bool, error) {
	<-z
	return false, nil
}

// A withdrawn message is not accepted when it is proposed again.
func TestWithdrawnMessageIsNotAcceptedLater(t *testing.T) {
	s := newShard(t)
	s.leader.opt.Zones = oneZone{}
	id := mail.NewMessageID(time.Now(), 1, [5]byte{1})
	g := event.Group{ID: id, Events: []event.Event{&event.Accepted{
		ID: id, Envelope: mail.Envelope{Recipients: []mail.Recipient{{}}}, Size: 1, Digest: event.Digest{Sum: sha256.Sum256([]byte("x"))}, Content: []byte("x"),
	}}}
	for range 2 {
		if v := s.leader.ProposeOne(t.Context(), g); v.Err != nil || v.Result != state.Abandoned {
			t.Errorf("ProposeOne() = %+v, want Abandoned", v)
		}
	}
}

// A message that is already being delivered is not withdrawn when its submitter proposes it again while no
// second zone keeps up. Its client would send a duplicate.
func TestMessageInDeliveryIsNotWithdrawn(t *testing.T) {
	for name, after := range map[string][]event.Event{
		"delivered": {&event.Delivered{Recipients: []uint32{0}, Attempt: event.Attempt{Number: 1}}},
		"in flight": nil,
	} {
		s := newShard(t)
		id := mail.NewMessageID(time.Now(), 1, [5]byte{1})
		a := &event.Accepted{
			ID: id, Envelope: mail.Envelope{Recipients: []mail.Recipient{{}}}, Size: 1,
			Digest: event.Digest{Sum: sha256.Sum256([]byte("x"))}, Content: []byte("x"),
		}
		s.do(id, a)
		if _, err := s.leader.Claim(t.Context(), id, []uint32{0}); err != nil {
			t.Fatal(err)
		}
		for _, e := range after {
			s.do(id, e)
		}
		s.running.Wait()
		s.leader.opt.Zones = oneZone{}
		if v := s.leader.ProposeOne(t.Context(), event.Group{ID: id, Events: []event.Event{a}}); v.Err != nil || v.Result != state.Duplicate {
			t.Errorf("%s: ProposeOne() = %+v, want Duplicate", name, v)
		}
	}
}

// accepted returns the n-th submission of the same message.
func accepted(n byte) event.Group {
	id := mail.NewMessageID(time.Now(), 1, [5]byte{n})
	return event.Group{ID: id, Events: []event.Event{&event.Accepted{
		ID: id, Envelope: mail.Envelope{Recipients: []mail.Recipient{{}}}, Size: 1, Digest: event.Digest{Sum: sha256.Sum256([]byte("x"))}, Content: []byte("x"),
		Submitter: event.Submitter{Seq: uint64(n)}, DedupKey: event.DedupKey{1},
	}}}
}

// A resubmission fails immediately, without being proposed, if no second zone keeps up.
func TestResubmissionIsNotProposedWithOneZone(t *testing.T) {
	s := newShard(t)
	first := accepted(1)
	s.do(first.ID, first.Events...)
	s.running.Wait()
	s.leader.opt.Zones = oneZone{}
	if v := s.leader.ProposeOne(t.Context(), accepted(2)); !v.NotProposed() || !errors.Is(v.Err, batch.ErrDuplicatePending) {
		t.Errorf("ProposeOne() = %+v, want not proposed with ErrRepeats", v)
	}
}

// A resubmission is not acknowledged while the original is in only one zone. The original can therefore still
// be withdrawn, whether it was committed or in flight when the second arrived.
func TestWhatNobodyWasToldOfIsWithdrawn(t *testing.T) {
	for _, together := range []bool{false, true} {
		s := newShard(t)
		first, second := accepted(1), accepted(2)
		if !together {
			s.do(first.ID, first.Events...)
			s.running.Wait()
		}
		s.leader.opt.Zones = oneZone{}
		if together {
			known := make(lateZone)
			s.leader.opt.Zones = known
			one, two := s.leader.enqueue(t.Context(), first), s.leader.enqueue(t.Context(), second)
			close(known)
			v := []batch.Verdict{<-one, <-two}
			if v[0].Result != state.Abandoned || !errors.Is(v[1].Err, batch.ErrDuplicatePending) {
				t.Errorf("concurrent verdicts = %+v, want Abandoned and ErrRepeats", v)
			}
			continue
		}
		if v := s.leader.ProposeOne(t.Context(), second); !errors.Is(v.Err, batch.ErrDuplicatePending) {
			t.Errorf("ProposeOne(second) = %+v, want ErrRepeats", v)
		}
		if v := s.leader.ProposeOne(t.Context(), first); v.Err != nil || v.Result != state.Abandoned {
			t.Errorf("ProposeOne(first) = %+v, want Abandoned", v)
		}
	}
}

// twoZones is a cluster whose second zone has every entry.
type twoZones struct{}

// AwaitZones implements Zones.
func (twoZones) AwaitZones(context.Context, uint16, uint64) (bool, error) { return true, nil }

// A resubmission is acknowledged if a second zone has the original.
func TestResubmissionIsAcknowledgedWithTwoZones(t *testing.T) {
	s := newShard(t)
	s.leader.opt.Zones = twoZones{}
	for n, want := range []state.Result{state.Applied, state.Resubmitted} {
		if v := s.leader.ProposeOne(t.Context(), accepted(byte(n))); v.Err != nil || v.Result != want {
			t.Errorf("ProposeOne() = %+v, want %v", v, want)
		}
	}
	if len(s.leader.zoneWaits.ids)+len(s.leader.zoneWaits.keys) > 0 {
		t.Errorf("zone waits = %+v, want none left", &s.leader.zoneWaits)
	}
}

// leaving is a shard that loses leadership as soon as a withdrawal is proposed.
type leaving struct{ *shard }

// Commit implements batch.Shards.
func (l leaving) Commit(ctx context.Context, id uint16, term uint64, b []byte) ([]state.Result, error) {
	e, err := event.Decode(bytes.Clone(b))
	if err == nil && e.Groups[0].Events[0].Kind() == event.KindRemoved {
		time.AfterFunc(time.Millisecond, l.leader.End)
		return nil, batch.ErrNoLeader
	}
	return l.shard.Commit(ctx, id, term, b)
}

// If a withdrawal was not proposed, the message itself is still committed, so another shard must not accept it
// too.
func TestWhatWasNotWithdrawnWasProposed(t *testing.T) {
	for range 20 { // either the end of leadership or the rejection may come first
		s := newShard(t)
		s.leader.opt.Shards = leaving{s}
		s.leader.opt.Zones = oneZone{}
		g := accepted(1)
		v := s.leader.ProposeOne(t.Context(), g)
		if _, open := s.leader.Message(g.ID); !open {
			t.Fatal("the message is not committed")
		}
		if v.Err == nil || v.NotProposed() {
			t.Fatalf("ProposeOne() = %+v, want an unknown outcome", v)
		}
	}
}
