package counters

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/cluster/jsoncall"
)

// Methods that other nodes call.
const (
	methodCount = "counters.count"
	methodHand  = "counters.hand"
	methodList  = "counters.list"
)

// Count is how much was counted under a key within its window.
type Count struct {
	// Used is the sum, with what was just added.
	Used int64
	// Over: it was too much. Nothing was added then.
	Over bool
	// Fits is when there is room for it again; zero if there never is, or if it was not too much.
	Fits time.Time
}

// Options say where a node counts. Zero means a default only where it is said.
type Options struct {
	// Node is this node's name, and Boot tells this run of it from others; 0 means one that is
	// drawn.
	Node string
	Boot uint64
	// Members are all nodes of the cluster; nil: there is only this one. It is called a few
	// times a second.
	Members func() []Member
	// Call runs a method on another node; needed with Members. Handlers has the methods.
	Call func(ctx context.Context, node, method string, request []byte) ([]byte, error)
	// Now is the time, on which all nodes agree; nil means time.Now.
	Now func() time.Time
	// Memory is about how much memory the records may take, bytes; 0 means 64 MiB.
	Memory int
	// Log is told of members that do not answer; nil means slog.Default.
	Log *slog.Logger
	// Meter; nil means none.
	Meter metric.Meter
}

// Counters are those of the cluster, as one node reaches them. The methods are safe for
// concurrent use. They always answer soon: while other nodes are silent this one counts by
// itself. An error means that ctx has ended.
type Counters struct {
	o       Options
	call    jsoncall.Call
	buckets [buckets]*bucket
	ahead   ahead
	view    atomic.Pointer[view]

	mu     sync.Mutex // of the rest
	silent map[string]silence
	asks   map[string]*line[op, answer]
	tells  map[string]*line[copied, struct{}]
}

// New makes counters that have counted nothing.
func New(o Options) (*Counters, error) {
	if o.Boot == 0 {
		o.Boot = rand.Uint64()
	}
	if o.Members == nil {
		o.Members = func() []Member { return []Member{{Name: o.Node, Boot: o.Boot, Alive: true}} }
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Memory == 0 {
		o.Memory = 64 << 20
	}
	if o.Log == nil {
		o.Log = slog.Default()
	}
	if o.Meter == nil {
		o.Meter = noop.Meter{}
	}
	c := &Counters{
		o: o, call: o.Call, ahead: ahead{keys: map[Key]*credit{}},
		silent: map[string]silence{}, asks: map[string]*line[op, answer]{}, tells: map[string]*line[copied, struct{}]{},
	}
	for i := range c.buckets {
		c.buckets[i] = newBucket()
	}
	c.look()
	return c, c.publish()
}

// Handlers are the methods that other nodes call, by name.
func (c *Counters) Handlers() map[string]func(ctx context.Context, from string, request []byte) ([]byte, error) {
	return map[string]func(context.Context, string, []byte) ([]byte, error){
		methodCount: jsoncall.Handler(func(ctx context.Context, ops []op) ([]answer, error) { return c.here(ctx, ops), nil }),
		methodHand:  jsoncall.Handler(c.taken),
		methodList:  jsoncall.Handler(c.listHere),
	}
}

// pace is how often counters look after themselves.
const pace = 250 * time.Millisecond

// Run keeps the counters where they belong until ctx ends, and returns nil.
func (c *Counters) Run(ctx context.Context) error {
	var running sync.WaitGroup
	running.Go(func() { every(ctx, c.handOver) })
	next := 0
	every(ctx, func(ctx context.Context) {
		c.look()
		c.settle(ctx, false)
		for _, b := range c.buckets[next : next+8] {
			b.mu.Lock()
			b.expireLocked(c.o.Now().UnixMilli())
			b.mu.Unlock()
		}
		next = (next + 8) % buckets
	})
	running.Wait()
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), askTime)
	defer cancel()
	c.settle(last, true)
	return nil
}

// every calls f again and again until ctx ends.
func every(ctx context.Context, f func(context.Context)) {
	tick := time.NewTicker(pace)
	defer tick.Stop()
	for ctx.Err() == nil {
		f(ctx)
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// settle tells the homes what was counted ahead.
func (c *Counters) settle(ctx context.Context, all bool) {
	var asking sync.WaitGroup
	for _, o := range c.ahead.due(all) {
		asking.Go(func() { _, _ = c.callHome(ctx, o) })
	}
	asking.Wait()
}

// Add counts n under a key, unless there are more than most within the time per then. A
// negative limit is none, and a negative n gives back what was counted. With n 0 it tells
// whether one more would fit.
func (c *Counters) Add(ctx context.Context, k Key, n int64, per time.Duration, most int64) (Count, error) {
	o := op{Key: k, What: toCount, N: n, Per: per.Milliseconds(), Most: most}
	if used, ok := c.ahead.take(&o); ok {
		return Count{Used: used}, nil
	}
	a, err := c.callHome(ctx, o)
	if err != nil {
		return Count{}, err
	}
	c.ahead.grant(&o, &a)
	count := Count{Used: a.Used, Over: a.Over}
	if a.Fits != 0 {
		count.Fits = time.UnixMilli(a.Fits)
	}
	return count, nil
}

// Get tells how much counts under a key within the time per, and changes nothing.
func (c *Counters) Get(ctx context.Context, k Key, per time.Duration) (int64, error) {
	a, err := c.callHome(ctx, op{Key: k, What: toCount, Per: per.Milliseconds(), Most: -1})
	return a.Used, err
}

// Seen notes that a key was seen, to be remembered for the time keep from now on at least. It
// returns when it was first seen, and whether it was known before.
func (c *Counters) Seen(ctx context.Context, k Key, keep time.Duration) (first time.Time, known bool, err error) {
	a, err := c.callHome(ctx, op{Key: k, What: toSee, Keep: keep.Milliseconds()})
	return time.UnixMilli(a.First), a.Known, err
}

// Reset forgets a key.
func (c *Counters) Reset(ctx context.Context, k Key) error {
	_, err := c.callHome(ctx, op{Key: k, What: toReset})
	return err
}

// callHome asks the home of a key. One that does not answer is passed over; when the next does not
// either, this node counts by itself.
func (c *Counters) callHome(ctx context.Context, o op) (answer, error) {
	for range 2 {
		home := c.view.Load().order[bucketOf(o.Key)][0].Name
		if home == c.o.Node || ctx.Err() != nil {
			break
		}
		answers, err := c.questions(home).request(ctx, []op{o})
		if err == nil {
			return answers[0], nil
		}
		c.passOver(home, err)
	}
	return c.here(ctx, []op{o})[0], ctx.Err()
}

var errShort = errors.New("the response is too short")

// questions is the line to a home.
func (c *Counters) questions(node string) *line[op, answer] {
	return lineTo(c, c.asks, node, func(ctx context.Context, ops []op) (answers []answer, err error) {
		ctx, cancel := context.WithTimeout(ctx, askTime)
		defer cancel()
		err = c.call.Do(ctx, node, methodCount, ops, &answers)
		if err == nil && len(answers) != len(ops) {
			err = errShort
		}
		return answers, err
	})
}

// copies is the line to a partner.
func (c *Counters) copies(node string) *line[copied, struct{}] {
	return lineTo(c, c.tells, node, func(ctx context.Context, news []copied) ([]struct{}, error) {
		ctx, cancel := context.WithTimeout(ctx, tellTime)
		defer cancel()
		return make([]struct{}, len(news)), c.give(ctx, node, handed{Records: news})
	})
}

func lineTo[Q, A any](c *Counters, lines map[string]*line[Q, A], node string, call func(context.Context, []Q) ([]A, error)) *line[Q, A] {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := lines[node]
	if l == nil {
		l = &line[Q, A]{call: call}
		lines[node] = l
	}
	return l
}
