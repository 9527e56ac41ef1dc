package state

import (
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state/roster"
)

// Reader is what folding and deciding read. Get's value may be kept, and is not
// changed; Scan's key and value are valid during the call of f only.
type Reader interface {
	Get(key []byte) (value []byte, ok bool)
	Scan(lo, hi []byte, f func(key, value []byte) bool)
}

// Writer takes what folding changes. The Reader sees it at once. Who changes
// says whether it may keep keys and values.
type Writer interface {
	Set(key, value []byte)
	// Insert is Set for a key that is not there.
	Insert(key, value []byte)
	Delete(key []byte)
	DeleteRange(lo, hi []byte)
}

// Phase is where a recipient is.
type Phase = roster.Phase

// The phases; see there.
const (
	Pending   = roster.Pending
	InFlight  = roster.InFlight
	Delivered = roster.Delivered
	Failed    = roster.Failed
	Expired   = roster.Expired
	Removed   = roster.Removed
	Bounced   = roster.Bounced
	Expanded  = roster.Expanded
	Held      = roster.Held
)

// Recipient is a recipient and how far it is, Origin where it comes from, and
// Expansion who replaced it by others.
type (
	Recipient = roster.Recipient
	Origin    = roster.Origin
	Expansion = roster.Expansion
)

// Message is an open message: what was accepted, without its content, and how
// far it is.
type Message struct {
	Accepted event.Accepted
	// At is when it was accepted.
	At         time.Time
	Recipients []Recipient
	// Attempts counts the Claimed; the next has Number Attempts+1.
	Attempts uint32
	// Held: nobody gets it before it is released; and by whom and why. Where rules hold
	// some recipients, the others go on.
	Held    bool
	HeldBy  string
	HeldWhy string
	// Hosts are those of the last Rerouted; empty if never.
	Hosts []string
	// Suspended: the message comes from a backup, and waits until an operator
	// lets it go on.
	Suspended bool
}

// HeldMessage is a message that is held, and since when.
type HeldMessage struct {
	Message *Message
	Since   time.Time
}

// Suspension is why messages of a shard are suspended.
type Suspension struct {
	// At is when, By whom; Backup is when the backup was taken.
	At     time.Time
	By     string
	Backup time.Time
}

// DueRow is a message in the due index under the earliest due time of its
// pending recipients. Held and suspended messages have none.
type DueRow struct {
	Due time.Time
	ID  mail.MessageID
}

// Claim is an attempt under way.
type Claim struct {
	ID         mail.MessageID
	Number     uint32
	Recipients []uint32
	By         event.Process
	// Term and At are those of the Claimed.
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

// Counts are what a shard holds, kept up to date by folding.
type Counts struct {
	// Messages are the open ones; Held of them are held, or have a recipient that
	// is; InFlight have an attempt under way.
	Messages, Held, InFlight uint64
	// Content is the bytes of content of open messages.
	Content uint64
	// Uploads are the unfinished ones.
	Uploads uint64
	// Free are the open messages that a suspension of the shard does not
	// concern, FreeHeld those of them that are held. They count from the last
	// Suspended on, and are 0 in a shard that never was.
	Free, FreeHeld uint64
}

// add adds what others count.
func (c *Counts) add(o Counts) {
	c.Messages += o.Messages
	c.Held += o.Held
	c.InFlight += o.InFlight
	c.Content += o.Content
	c.Free += o.Free
	c.FreeHeld += o.FreeHeld
}

// subtract takes away what others count.
func (c *Counts) subtract(o Counts) {
	c.Messages -= o.Messages
	c.Held -= o.Held
	c.InFlight -= o.InFlight
	c.Content -= o.Content
	c.Free -= o.Free
	c.FreeHeld -= o.FreeHeld
}

// Upload is an unfinished upload.
type Upload struct {
	ID mail.MessageID
	// Renewed is the time of its last part or Renewed.
	Renewed   time.Time
	Submitter event.Submitter
}
