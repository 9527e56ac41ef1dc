package cluster_test

import (
	"bytes"
	"sync"

	"quorumta/cluster/group"
	"quorumta/cluster/health"
)

// register is a state machine whose entries are "key=value". It also counts how often each key was written.
type register struct {
	mu      sync.Mutex
	term    uint64 // 0 while not the leader
	leads   int
	applied int
	// Setting these makes the replica diverge in its results or its values.
	result, value byte
	// empty makes Empty report true, unless the key "late" exists.
	empty  bool
	closed bool
	// If hold is not nil, Apply blocks until it is closed.
	hold chan struct{}
}

// Empty implements cluster.Machine.
func (r *register) Empty(view group.View) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, late := view.Get([]byte("key/late"))
	return r.empty && !late
}

// Close implements cluster.Machine.
func (r *register) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
}

// set modifies the machine while it runs.
func (r *register) set(f func(r *register)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(r)
}

func (r *register) Apply(view group.View, batch group.Batch, entry group.Entry) []group.Result {
	if bytes.Equal(entry.Data, []byte("panic")) {
		panic("as told")
	}
	r.mu.Lock()
	hold := r.hold
	r.mu.Unlock()
	if hold != nil {
		<-hold
	}
	key, value, _ := bytes.Cut(entry.Data, []byte("="))
	count := append([]byte("count/"), key...)
	times := byte(1)
	if n, ok := view.Get(count); ok {
		times = n[0] + 1
	}
	batch.Set(count, []byte{times})
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.value != 0 {
		value = []byte{r.value}
	}
	batch.Set(append([]byte("key/"), key...), value)
	r.applied++
	return []group.Result{group.Result(times + r.result)}
}

func (r *register) LeadershipAcquired(term uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.term != 0 {
		panic("Lead without Unlead")
	}
	r.term = term
	r.leads++
}

func (r *register) LeadershipLost() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.term == 0 {
		panic("Unlead without Lead")
	}
	r.term = 0
}

func (*register) Skipped(group.View, group.Batch, group.Entry) []group.Result { return nil }

func (*register) Publish()                              {}
func (*register) Restored()                             {}
func (*register) Checksum() uint64                      { return 0 }
func (*register) CountKeys(group.View) health.KeyCounts { return health.KeyCounts{} }
func (*register) SecretPrefix() []byte                  { return []byte("secret/") }
