package audit

import (
	"context"
	"slices"

	"quorumta/internal/rpc"
	"quorumta/queue/event"
)

// With encryption on, a witness must not write to the cluster. The log's leader therefore collects its records.

// callCollect is the RPC that acknowledges records by their IDs, and returns the next waiting ones.
const callCollect rpc.Method[[]uint64, []Record] = "audit.collect"

// Handlers returns the RPCs that other nodes call.
func (t *Trail) Handlers() map[string]rpc.Handler {
	handlers := rpc.Handlers{}
	callCollect.Handle(handlers, t.serveCollect)
	return handlers
}

// serveCollect removes the records with the given IDs, which have been replicated, and returns the next ones.
func (t *Trail) serveCollect(_ context.Context, replicated []uint64) (list []Record, _ error) {
	if len(replicated) > 0 {
		t.outbox.remove(slices.DeleteFunc(t.outbox.readyEntries(allPending), func(e *entry) bool { return !slices.Contains(replicated, e.record.ID) })...)
	}
	for _, e := range t.outbox.readyEntries(maxBatch) {
		list = append(list, e.record)
	}
	return list, nil
}

// collect appends a witness's waiting records to the log, until that fails or ctx ends. Each request acknowledges the
// records that the previous one has fetched.
func (t *Trail) collect(ctx context.Context, witness string) {
	var replicated []uint64
	for {
		list, err := callCollect.Call(ctx, t.o.Call, witness, replicated)
		if err != nil || len(list) == 0 {
			return
		}
		var records []event.AuditRecord
		replicated = nil
		for _, r := range list {
			r.Node = witness // it cannot speak for another node
			records = append(records, r.toEvent())
			replicated = append(replicated, r.ID)
		}
		if t.o.Queue.AppendAudit(ctx, records, event.AuditRange{}) != nil {
			return
		}
	}
}
