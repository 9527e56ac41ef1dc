package queue

import (
	"context"
	"fmt"
	"hash/fnv"
	"time"

	"quorumta/internal/rpc"
	"quorumta/queue/event"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// The shard with the lowest ID stores the audit log, because shards are retired from the highest ID down.

const (
	callAudit rpc.Method[state.AuditQuery, state.AuditPage] = "queue.audit"
	// auditReadTimeout is how long one node may take to return a page.
	auditReadTimeout = 2 * time.Second
)

// AuditEpoch returns the epoch of the records that this cluster appends.
func (q *Queue) AuditEpoch() uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(q.node.ClusterID())) // a hash never fails
	return max(h.Sum32(), 1)
}

// auditShard returns the shard that stores the audit log.
func (q *Queue) auditShard() (uint16, error) {
	shards := q.members.Shards()
	if len(shards) == 0 {
		return 0, query.ErrNoMap
	}
	return shards[0], nil
}

// AppendAudit tries once to delete old records from the audit log and append new ones. After an error it may still
// take effect, and is safe to repeat.
func (q *Queue) AppendAudit(ctx context.Context, records []event.AuditRecord, drop event.AuditRange) error {
	shard, err := q.auditShard()
	if err != nil {
		return err
	}
	g := event.Group{ID: q.newMessageID(shard), Events: []event.Event{&event.Audited{Epoch: q.AuditEpoch(), Records: records, Drop: drop}}}
	v := q.shards.Propose(ctx, shard, g)
	if v.Err == nil && !v.Result.OK() {
		return fmt.Errorf("shard %d has rejected a change to the audit log (%s)", shard, v.Result)
	}
	return v.Err
}

// ViewAudit calls f with a snapshot of this node's replica of the audit log, and with whether this node is its
// leader. It fails if the node has no replica.
func (q *Queue) ViewAudit(f func(r state.Reader, isLeader bool)) error {
	shard, err := q.auditShard()
	if err != nil {
		return err
	}
	_, leased := q.members.Term(shard)
	isLeader := leased && q.members.IsActiveLeader(shard)
	return q.shards.View(shard, func(r state.Reader) { f(r, isLeader) })
}

// ReadAudit returns a page of the audit log from its leader or, if that does not respond, from another replica.
func (q *Queue) ReadAudit(ctx context.Context, request state.AuditQuery) (state.AuditPage, error) {
	shard, err := q.auditShard()
	if err != nil {
		return state.AuditPage{}, err
	}
	queryNode := func(node string) (state.AuditPage, error) {
		ctx, cancel := context.WithTimeout(ctx, auditReadTimeout)
		defer cancel()
		return callAudit.Call(ctx, q.members.Call, node, request)
	}
	leaderName := q.members.Leader(shard)
	if leaderName != q.self.Node && q.members.Alive(leaderName) {
		if page, err := queryNode(leaderName); err == nil {
			return page, nil
		}
	}
	if page, err := q.serveAudit(ctx, request); err == nil {
		return page, nil
	}
	for _, node := range q.members.Holders(shard) {
		if page, err := queryNode(node); err == nil {
			return page, nil
		}
	}
	return state.AuditPage{}, fmt.Errorf("cannot read the audit log in shard %d: %w", shard, query.ErrNoReplica)
}

// serveAudit returns a page of this node's replica of the audit log.
func (q *Queue) serveAudit(_ context.Context, query state.AuditQuery) (page state.AuditPage, err error) {
	err = q.ViewAudit(func(r state.Reader, isLeader bool) {
		page = state.ReadAuditPage(r, query)
		page.FromLeader = isLeader
	})
	return page, err
}
