package state

import (
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/event/codec"
	"quorumta/queue/state/keys"
)

// A client that has not heard our answer submits its message again. The shard knows the
// message by its key, and keeps one of the two (PROTOCOL 36). These limits are the same on
// every replica, for ever.
const (
	// KeyTime is how long a key is known.
	KeyTime = 2 * time.Hour
	// mostKeys bounds the keys of a generation, of which there are two. Where more come, the
	// older generation goes before its time.
	mostKeys = 1 << 20
	// Keys of applications are known for as long as they say, up to longestKnown, and
	// mostNamed take the place of mostKeys: they are fewer than the histories beside them.
	longestKnown = 400 * 24 * time.Hour
	mostNamed    = 1 << 26
	// firstNamed is the first of the two numbers that generations of such keys have.
	firstNamed = 2
)

// book is where keys of one sort are kept, and for how long.
type book struct {
	*generations
	first byte // the number of a generation is one of first and first+1
	life  time.Duration
	most  uint32
}

// book is where a message's key is.
func (s *shard) book(a *event.Accepted) book {
	if a.Application.Name == "" {
		return book{&s.again, 0, KeyTime, mostKeys}
	}
	return book{&s.named, firstNamed, min(max(a.Application.Known, KeyTime), longestKnown), mostNamed}
}

// generations is what the shard's row says of keys. They are forgotten many at a time: the
// older generation goes when the younger one is full, or as old as keys become.
type generations struct {
	young byte      // 0 or 1, from the first of the book
	since time.Time // when the younger one began
	keys  uint32    // in the younger one
}

func describeGenerations(f *codec.Fields, g *generations) {
	f.Byte(1, &g.young)
	f.Time(2, &g.since)
	f.Uint32(3, &g.keys)
}

// submitted is the row of a key.
type submitted struct {
	id mail.MessageID
	at time.Time
	// told: the client was told of the message when it came again.
	told bool
}

func describeSubmitted(f *codec.Fields, s *submitted) {
	codec.String(f, 1, &s.id)
	f.Time(2, &s.at)
	f.Bool(3, &s.told)
}

// find gives the newest row of a key, and the generation that it is in.
func (g book) find(r Reader, b *keys.Buffer, key event.Key) (s submitted, in byte, ok bool) {
	if key == (event.Key{}) || g.since.IsZero() {
		return s, 0, false
	}
	for _, in := range [2]byte{g.first + g.young, g.first + 1 - g.young} {
		k := b.Again(in, key)
		if row, ok := r.Get(k); ok {
			return parse(k, row, describeSubmitted), in, true
		}
	}
	return s, 0, false
}

// again reports whether a message with the key is here already. Its client is going to be told
// of that one, which is noted.
func (f *folding) again(a *event.Accepted, at time.Time) bool {
	g := f.shard.book(a)
	s, in, ok := g.find(f.r, &f.key, a.Key)
	if !ok || at.Sub(s.at) >= g.life {
		return false
	}
	if !s.told {
		s.told = true
		f.w.Set(f.key.Again(in, a.Key), codec.Put(&f.out, &s, describeSubmitted))
	}
	return true
}

// remember keeps the key of a new message.
func (f *folding) remember(d *draft) {
	g := f.shard.book(d.accepted)
	if g.since.IsZero() {
		g.since = d.at
	}
	if g.keys >= g.most || d.at.Sub(g.since) >= g.life {
		*g.generations = generations{young: 1 - g.young, since: d.at}
		f.w.DeleteRange([]byte{keys.Again, g.first + g.young}, []byte{keys.Again, g.first + g.young + 1})
	}
	g.keys++
	f.w.Set(f.key.Again(g.first+g.young, d.accepted.Key), codec.Put(&f.out, &submitted{id: d.id, at: d.at}, describeSubmitted))
}

// recall ends a message whose client was told that we do not have it, unless a client may have heard
// since that we do. What the client sends then is new. Who recalls it may have been away for longer
// than its key is known: then nobody can tell, and a second copy does less harm than none.
func (d *draft) recall() Result {
	a := d.accepted
	if a == nil {
		key := keys.IDKey(keys.Message, d.id)
		row, _ := d.f.r.Get(key)
		a = parse(key, row, describeRecord).Event.(*event.Accepted)
	}
	s, in, ok := d.f.shard.book(a).find(d.f.r, &d.f.key, a.Key)
	switch own := ok && s.id == d.id; {
	case own && !s.told:
		d.forgotten = keys.AgainKey(in, a.Key)
	case a.Key != event.Key{}:
		return Stale
	}
	if d.st.attempts == 0 { // else somebody may have the message, and the archive has to know
		d.withdrawn = a.JournalReport
	}
	return d.discard(Removed)
}

// First is the message by which the shard knows a key; "" if it does not.
func First(r Reader, key event.Key) mail.MessageID {
	s := readShard(r)
	for _, g := range [2]book{{generations: &s.again}, {generations: &s.named, first: firstNamed}} {
		if first, _, ok := g.find(r, new(keys.Buffer), key); ok {
			return first.id
		}
	}
	return ""
}
