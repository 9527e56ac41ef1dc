package inject

import (
	"container/heap"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"
)

// LinkShape describes the delay, loss and bandwidth of a link.
type LinkShape struct {
	// Delay is added to every packet, plus a random time of up to Jitter. That reorders packets unless Ordered
	// is set.
	Delay   time.Duration `json:"Delay"`
	Jitter  time.Duration `json:"Jitter"`
	Ordered bool          `json:"Ordered"`
	// Loss is the fraction of packets dropped, from 0 to 1.
	Loss float64 `json:"Loss"`
	// Rate is the bandwidth in each direction, in bytes per second; 0 means unlimited. Packets that would
	// queue longer than buffer are dropped.
	Rate float64 `json:"Rate"`
}

// linkBufferTime is the maximum queueing delay of a rate-limited link.
const linkBufferTime = 200 * time.Millisecond

// Shape applies s to the given paths, or to all if none is given. stop removes it and releases the held
// packets. Paths can be cut and healed meanwhile.
func (l *Lab) Shape(ctx context.Context, s LinkShape, links ...Path) (stop func() error, err error) {
	if len(links) == 0 {
		for _, h := range l.Hosts {
			links = append(links, PathsTo(h, l.Others(h)...)...)
		}
	}
	var queues []*nfQueue
	for _, w := range links {
		var q *nfQueue
		err = w.To.Do(func() (err error) { q, err = openQueue(w.queue(), s.Loss == 0 && s.Rate == 0); return err })
		if err != nil {
			break
		}
		queues = append(queues, q)
	}
	var end func() error
	if err == nil {
		end, err = startShaper(s, queues)
	}
	for _, q := range queues {
		q.close() // the shaper process has its own copy
	}
	if err != nil {
		return nil, fmt.Errorf("set up traffic shaping: %w", err)
	}
	var shaped []Path
	stop = func() error {
		var errs []error
		for _, w := range shaped {
			errs = append(errs, w.changeQueueRule(context.WithoutCancel(ctx), "-D"))
		}
		return errors.Join(append(errs, end())...)
	}
	for _, w := range links {
		if err := w.changeQueueRule(ctx, "-A"); err != nil {
			return nil, errors.Join(err, stop())
		}
		shaped = append(shaped, w)
	}
	return stop, nil
}

// queue returns the path's netfilter queue number at its destination: the last byte of the source address.
func (w Path) queue() uint16 {
	from := w.From.Address.As4()
	return uint16(from[3])
}

// changeQueueRule adds ("-A") or deletes ("-D") the rule that queues the path's packets. The rule is in the
// mangle table, which precedes the filter table used by Partition and Heal.
func (w Path) changeQueueRule(ctx context.Context, action string) error {
	return w.To.applyRules(ctx, "mangle", fmt.Sprintf("%s INPUT -s %s -j NFQUEUE --queue-num %d --queue-bypass\n", action, w.From.Address, w.queue()))
}

// linkShaper shapes one direction between two hosts.
type linkShaper struct {
	LinkShape
	nfQueue
	held        packetHeap
	idleAt      time.Time // when all accepted packets will have been transmitted
	lastArrival time.Time // arrival time of the latest packet
}

// read takes the pending packets and either schedules or drops each.
func (l *linkShaper) read() {
	l.readPackets(func(id uint32, size int) {
		if due, ok := l.schedule(size, time.Now()); ok {
			heap.Push(&l.held, packet{id, due})
		} else {
			l.verdict(id, false)
		}
	})
}

// schedule returns the arrival time of a packet of the given size. ok is false if it is dropped.
func (l *linkShaper) schedule(size int, now time.Time) (due time.Time, ok bool) {
	if l.Loss > 0 && rand.Float64() < l.Loss {
		return due, false
	}
	due = now
	if l.Rate > 0 {
		if l.idleAt.Before(now) {
			l.idleAt = now
		}
		if l.idleAt.Sub(now) > linkBufferTime {
			return due, false
		}
		l.idleAt = l.idleAt.Add(time.Duration(float64(size) / l.Rate * float64(time.Second)))
		due = l.idleAt
	}
	due = due.Add(l.Delay + time.Duration(rand.Float64()*float64(l.Jitter)))
	if l.Ordered && due.Before(l.lastArrival) {
		due = l.lastArrival
	}
	l.lastArrival = due
	return due, true
}

// release accepts the held packets that are due.
func (l *linkShaper) release(now time.Time) {
	for len(l.held) > 0 && !now.Before(l.held[0].due) {
		l.verdict(heap.Pop(&l.held).(packet).id, true)
	}
}

// packet is a delayed packet.
type packet struct {
	id  uint32
	due time.Time
}

// packetHeap orders packets by due time, and then by arrival.
type packetHeap []packet

func (h packetHeap) Len() int { return len(h) }

func (h packetHeap) Less(i, j int) bool {
	if h[i].due.Equal(h[j].due) {
		return int32(h[i].id-h[j].id) < 0
	}
	return h[i].due.Before(h[j].due)
}

func (h packetHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

// Push implements heap.Interface.
func (h *packetHeap) Push(p any) { *h = append(*h, p.(packet)) }

// Pop implements heap.Interface.
func (h *packetHeap) Pop() any {
	last := len(*h) - 1
	p := (*h)[last]
	*h = (*h)[:last]
	return p
}
