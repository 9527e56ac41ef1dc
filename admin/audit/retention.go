package audit

import (
	"context"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/metric"

	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Retention limits the replicated log.
type Retention struct {
	Period time.Duration
	// ClassBytes limits each class. Deleting records to stay within it is a loss.
	ClassBytes uint64
}

const (
	// maxDropped and maxDroppedBytes limit what one event deletes.
	maxDropped      = 5000
	maxDroppedBytes = 4 << 20
	// lossAlertTime is how long a loss is reported.
	lossAlertTime = time.Hour
)

// maintain looks for new losses. On the log's leader, it also applies the retention limits, and adds the records of
// the key-value store and of witnesses. Whatever fails is repeated by the next call.
func (t *Trail) maintain(ctx context.Context) {
	var log state.AuditLog
	leader := false
	_ = t.o.Queue.ViewAudit(func(r state.Reader, isLeader bool) {
		log = state.ReadAuditLog(r)
		leader = isLeader
	}) // not every node has a replica
	for _, c := range log.Classes {
		if c.Class == Loss.storedNumber() {
			t.recordLoss(c.AppendedAt)
		}
	}
	if !leader {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maintenanceInterval)
	defer cancel()
	for _, c := range log.Classes {
		for more := t.o.Retention != nil; more; {
			more = t.trim(ctx, c.Class, t.o.Retention())
		}
	}
	t.migrateKVRecords(ctx)
	if t.o.Witnesses != nil {
		for _, witness := range t.o.Witnesses() {
			t.collect(ctx, witness)
		}
	}
}

// trim deletes expired records of a class. If there are none and the class is too large, it deletes the oldest
// tenth and records that in the same event. It reports whether it has deleted anything.
func (t *Trail) trim(ctx context.Context, class uint8, limits Retention) bool {
	var toDelete selection
	var records []event.AuditRecord
	now := t.o.Queue.Now()
	_ = t.o.Queue.ViewAudit(func(r state.Reader, _ bool) { // without a replica, nothing is selected
		if t.o.Queue.IsClockTrusted() {
			toDelete = selectOldest(r, class, func(e *state.AuditEntry, _ uint64) bool { return now.Sub(e.AppendedAt) > limits.Period })
		}
		for _, c := range state.ReadAuditLog(r).Classes {
			if c.Class == class && toDelete.Count == 0 && c.Bytes > limits.ClassBytes && int(class) < len(Classes) {
				toDelete = selectOldest(r, class, func(_ *state.AuditEntry, freedBytes uint64) bool { return c.Bytes-freedBytes > limits.ClassBytes/10*9 })
				loss := NewLossRecord(int(toDelete.Count), fmt.Sprintf("class %s; numbers %d to %d; until %s",
					Classes[class], toDelete.First, toDelete.last.Number, toDelete.last.At.Format(time.RFC3339)),
					"the class has exceeded keep.audit_size")
				loss.fillDefaults(t.o.Node, now)
				records = append(records, loss.toEvent())
			}
		}
	})
	if toDelete.Count == 0 || t.o.Queue.AppendAudit(ctx, records, toDelete.AuditRange) != nil {
		return false
	}
	if len(records) > 0 {
		t.recordLoss(now)
	}
	return true
}

// selection is a range of records to delete, and the last of them.
type selection struct {
	event.AuditRange
	last *state.AuditEntry
}

// selectOldest selects the oldest records of a class for as long as wanted accepts them. freedBytes is the size of
// those selected so far.
func selectOldest(r state.Reader, class uint8, wanted func(e *state.AuditEntry, freedBytes uint64) bool) (s selection) {
	var freedBytes uint64
	state.EachAuditEntry(r, class, 0, func(e *state.AuditEntry) bool {
		if !wanted(e, freedBytes) {
			return false
		}
		if s.Count == 0 {
			s.Class = class
			s.First = e.Number
		}
		s.Count++
		s.last = e
		freedBytes += e.Cost()
		return s.Count < maxDropped && freedBytes < maxDroppedBytes
	})
	return s
}

// recordLoss notes that records were lost at the given time, and logs that unless it is known already.
func (t *Trail) recordLoss(at time.Time) {
	known := t.hasRecentLoss()
	if at.Unix() > t.lastLoss.Load() {
		t.lastLoss.Store(at.Unix())
	}
	if !known && t.hasRecentLoss() {
		t.o.Log.Warn("audit records were lost; run quorumta audit --class loss for details")
	}
}

// hasRecentLoss reports whether records were lost within lossAlertTime.
func (t *Trail) hasRecentLoss() bool {
	return t.o.Queue.Now().Sub(time.Unix(t.lastLoss.Load(), 0)) < lossAlertTime
}

// RegisterMetrics exports the state of the audit log.
func (t *Trail) RegisterMetrics(m metric.Meter) error {
	_, err := m.Int64ObservableGauge("quorumta_audit_recent_loss",
		metric.WithDescription("1 if audit records were lost in the last hour"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			var value int64
			if t.hasRecentLoss() {
				value = 1
			}
			o.Observe(value)
			return nil
		}))
	if err != nil {
		return err
	}
	_, err = m.Int64ObservableGauge("quorumta_audit_waiting_records",
		metric.WithDescription("Audit records that this node has not been able to replicate yet"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(int64(len(t.outbox.readyEntries(allPending))))
			return nil
		}))
	return err
}
