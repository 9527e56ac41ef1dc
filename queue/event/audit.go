package event

import (
	"time"

	"quorumta/queue/codec"
)

// Audited deletes the oldest records of one class from the audit log and appends new ones, atomically. The group's
// ID only names the shard. (Level 11.)
type Audited struct {
	// Epoch identifies the cluster, and is not 0. It changes when the log is restored or recovered.
	Epoch   uint32
	Records []AuditRecord
	Drop    AuditRange
}

// AuditRecord is a record of the audit log. Class, At and ID identify it, so that appending it again has no effect.
type AuditRecord struct {
	Class uint8     `json:"Class"`
	At    time.Time `json:"At"`
	ID    uint64    `json:"ID"`
	// Data is opaque to the queue.
	Data string `json:"Data"`
}

// AuditRange names the Count oldest records of a class. First is the number of the oldest.
type AuditRange struct {
	Class uint8
	First uint64
	Count uint32
}

// Kind implements Event.
func (*Audited) Kind() Kind { return KindAudited }

// fields encodes or decodes the event.
func (e *Audited) fields(f *codec.Fields) {
	f.Uint32(1, &e.Epoch)
	codec.List(f, 2, &e.Records, DescribeAuditRecord)
	codec.Message(f, 3, &e.Drop, describeAuditRange)
}

// DescribeAuditRecord encodes or decodes an AuditRecord.
func DescribeAuditRecord(f *codec.Fields, r *AuditRecord) {
	f.Byte(1, &r.Class)
	f.Time(2, &r.At)
	f.Uint64(3, &r.ID)
	codec.String(f, 4, &r.Data)
}

// describeAuditRange encodes or decodes an AuditRange.
func describeAuditRange(f *codec.Fields, r *AuditRange) {
	f.Byte(1, &r.Class)
	f.Uint64(2, &r.First)
	f.Uint32(3, &r.Count)
}
