package state

import (
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

// Reader reads a shard's state. A value from Get may be retained but not modified. Scan's key and value are
// valid only during the call of f.
type Reader interface {
	Get(key []byte) (value []byte, ok bool)
	Scan(lo, hi []byte, f func(key, value []byte) bool)
}

// Writer modifies a shard's state, and the corresponding Reader sees each change immediately. The caller
// documents whether keys and values may be retained.
type Writer interface {
	Set(key, value []byte)
	// Insert is Set for a key that does not exist.
	Insert(key, value []byte)
	Delete(key []byte)
	DeleteRange(lo, hi []byte)
}

// Message is a queued message: its Accepted event, without content, and its delivery status.
type Message struct {
	Accepted event.Accepted `json:"Accepted"`
	// At is when it was accepted.
	At         time.Time   `json:"At"`
	Recipients []Recipient `json:"Recipients"`
	// Attempts is the number of claims so far. The next one has Number Attempts+1.
	Attempts uint32 `json:"Attempts"`
	// Held is true if no recipient is tried until the message is released. It is false if only some of the
	// queued recipients are held.
	Held       bool   `json:"Held"`
	HeldBy     string `json:"HeldBy"`
	HoldReason string `json:"HeldWhy"`
	// HeldByRecipientHolds is set if Held results only from the holds of its recipients.
	HeldByRecipientHolds bool `json:"HeldSingly,omitzero"`
	// Hosts is the routing override of the whole message, if any. See HostsOf.
	Hosts []string `json:"Hosts"`
	// Reroutes counts the reroutes since the first one of single recipients.
	Reroutes uint32 `json:"Reroutes,omitzero"`
	// Suspended is true if the message was restored from a backup, or imported, and has not been resumed.
	Suspended bool `json:"Suspended"`
}

// HeldMessage is a held message and the start of its hold.
type HeldMessage struct {
	Message *Message
	Since   time.Time
}

// Suspension describes the restore that suspended a shard's messages.
type Suspension struct {
	// At and By are the time and operator of the restore. Backup is when the backup was taken.
	At     time.Time
	By     string
	Backup time.Time
}

// DueRow is a row of the due index: a message and the earliest due time of its pending recipients. Held and
// suspended messages are not listed.
type DueRow struct {
	Due time.Time
	ID  mail.MessageID
}

// Claim is a delivery attempt in progress.
type Claim struct {
	ID         mail.MessageID
	Number     uint32
	Recipients []uint32
	By         event.Process
	// Term and At are those of the Claimed event.
	Term uint64
	At   time.Time
}

// Record is an event of a message's history.
type Record struct {
	ID   mail.MessageID
	At   time.Time
	Term uint64
	// Event carries no content.
	Event event.Event
}

// Counts holds a shard's counters, which are updated as events are applied.
type Counts struct {
	// Messages counts the queued messages. Held counts those that are held or have a held recipient, and
	// InFlight those with an attempt in progress.
	Messages, Held, InFlight uint64
	// ContentBytes is the total size of the queued messages, in bytes.
	ContentBytes uint64
	// Uploads counts the unfinished uploads.
	Uploads uint64
	// Exempt counts the queued messages that are exempt from the latest suspension, and ExemptHeld the held ones
	// among them. Both are 0 if the shard was never suspended.
	Exempt, ExemptHeld uint64
}

// add adds a message's contribution to the counters.
func (c *Counts) add(o Counts) {
	c.Messages += o.Messages
	c.Held += o.Held
	c.InFlight += o.InFlight
	c.ContentBytes += o.ContentBytes
	c.Exempt += o.Exempt
	c.ExemptHeld += o.ExemptHeld
}

// subtract removes a message's contribution from the counters.
func (c *Counts) subtract(o Counts) {
	c.Messages -= o.Messages
	c.Held -= o.Held
	c.InFlight -= o.InFlight
	c.ContentBytes -= o.ContentBytes
	c.Exempt -= o.Exempt
	c.ExemptHeld -= o.ExemptHeld
}

// Upload is an unfinished upload.
type Upload struct {
	ID mail.MessageID
	// RenewedAt is the time of the last BodyPart or RenewedAt event.
	RenewedAt time.Time
	Submitter event.Submitter
}
