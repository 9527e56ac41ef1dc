package stats

import (
	"context"
	"slices"
	"strconv"
	"time"

	"quorumta/mail"
	"quorumta/queue/state"
)

const (
	// sampleEvery is how often the length of each shard's queue is noted.
	sampleEvery = 10 * time.Second
	// readAtOnce is how many open messages are read before the sampler rests, and restFactor how many
	// times as long as that took it rests: it takes a hundredth of a processor at most.
	readAtOnce = 1000
	restFactor = 100
)

// sampler notes how long the queues are. A shard knows its number of messages at any time. Whose they
// are is found by going through them, again and again; where very many wait that takes minutes.
type sampler struct {
	counter // for names alone
	shards  map[uint16]*census
}

// census counts the open messages of a shard by their names.
type census struct {
	// done is the last whole count. going is the next one, which has come as far as after.
	done, going *sheet
	after       mail.MessageID
	ended       time.Time
}

// sample notes the lengths of the queues until ctx ends.
func (k *Keeper) sample(ctx context.Context) {
	s := sampler{shards: map[uint16]*census{}}
	var next time.Time // when messages may be read again
	for noted := (time.Time{}); ; {
		shards := k.o.Shards()
		if began := time.Now(); !began.Before(next) {
			for _, shard := range shards {
				s.read(k, shard)
			}
			next = time.Now().Add(min(restFactor*time.Since(began), time.Minute))
		}
		if time.Since(noted) >= sampleEvery {
			noted = time.Now()
			for _, shard := range shards {
				s.note(k, shard)
			}
		}
		for shard := range s.shards {
			if !slices.Contains(shards, shard) {
				delete(s.shards, shard)
			}
		}
		if !pause(ctx, time.Second) {
			return
		}
	}
}

// read goes on with the census of a shard.
func (s *sampler) read(k *Keeper, shard uint16) {
	c := s.shards[shard]
	if c == nil {
		c = &census{done: new(sheet), going: new(sheet)}
		s.shards[shard] = c
	}
	if c.after == "" && time.Since(c.ended) < sampleEvery {
		return
	}
	_ = k.o.View(shard, func(r state.Reader) { // without a replica there is nothing to count
		left := readAtOnce
		state.Open(r, c.after, func(id mail.MessageID) bool {
			if m, ok := state.Load(r, id); ok {
				s.waits(c.going, m)
			}
			c.after = id
			left--
			return left > 0
		})
		if left > 0 {
			*c = census{done: c.going, going: new(sheet), ended: time.Now()}
		}
	})
}

// waits counts an open message once under each of its names.
func (s *sampler) waits(to *sheet, m *state.Message) {
	names := map[Name]bool{}
	for _, n := range s.senders(&m.Accepted) {
		names[n] = true
	}
	for i := range m.Recipients {
		if r := &m.Recipients[i]; r.Phase.Open() {
			names[s.name(Domain, r.Address.Domain)], names[s.name(Host, r.Host)] = true, true
		}
	}
	for n := range names {
		if n.Text != "" {
			to.row(n)[Queue]++
		}
	}
}

// note writes the sheet of a shard's queue for the present minute. Of two replicas the one that has
// come further in the log weighs more.
func (s *sampler) note(k *Keeper, shard uint16) {
	var one sheet
	var total uint64
	if k.o.View(shard, func(r state.Reader) {
		total, one.weight = state.Count(r).Messages, uint64(max(state.LastTime(r).UnixMilli(), 1))
	}) != nil {
		return
	}
	if c := s.shards[shard]; c != nil && total > 0 {
		one.add(c.done, func(to, counted *Row) { to[Queue] = min(counted[Queue], total) })
	}
	*one.row(Name{}) = Row{Queue: total, Sampled: 1}
	k.store.put(idOf(sourceQueue+strconv.Itoa(int(shard)), minuteOf(k.o.Now())), stored{one.weight, one.encode(ofMinute)})
}
