package mailimport

import (
	"cmp"
	"fmt"
	"slices"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/state/keys"
)

// maxRenameRounds is how many rounds of state.ImportIDs are tried to recognize a message under a new ID.
const maxRenameRounds = 8

// messageCopy is what one replica knows about a message.
type messageCopy struct {
	source  *importer
	replica *replica
	history []state.Record
	// deadRecipients and awaitingBounce are the results of unreported, and outcomes is that of outcomeEvents.
	deadRecipients, awaitingBounce []uint32
	outcomes                       []event.Event
}

// copies returns the copies of a message in all directories, the one with the longest history first.
func (b *importRun) copies(id mail.MessageID) (all []messageCopy) {
	isDeadLetter := false
	for _, im := range b.importers {
		for _, r := range im.replicas {
			for _, alias := range r.idsOf(id) {
				history, err := r.history(alias)
				if err != nil {
					r.shard.addProblem(fmt.Errorf("message %s: %w", alias, err))
				}
				history = append(history, r.orphans[alias]...)
				if len(history) > 0 {
					c := messageCopy{source: im, replica: r, history: history}
					c.deadRecipients, c.awaitingBounce = r.unreportedRecipients(alias)
					isDeadLetter = isDeadLetter || len(c.deadRecipients) > 0
					all = append(all, c)
				}
			}
		}
	}
	for i := range all {
		c := &all[i]
		unreported := c.deadRecipients
		if isDeadLetter { // an older copy may not know that the bounce has failed
			unreported = slices.Concat(c.deadRecipients, c.awaitingBounce)
		}
		c.outcomes = outcomeEvents(c.history, unreported)
	}
	slices.SortStableFunc(all, func(a, b messageCopy) int { return cmp.Compare(len(b.history), len(a.history)) })
	return all
}

// idsOf returns the IDs that a message may have in the replica: its own, and those from before or after an
// earlier import that renamed it.
func (r *replica) idsOf(id mail.MessageID) (ids []mail.MessageID) {
	if id.Shard() == r.shard.ID {
		ids = append(ids, id)
	}
	// A renamed message keeps its time, so scan this shard's IDs with the same time.
	lo := mail.NewMessageID(id.Time(), r.shard.ID, [5]byte{})
	hi := mail.NewMessageID(id.Time(), r.shard.ID, [5]byte{0xff, 0xff, 0xff, 0xff, 0xff})
	found := r.keys(keys.IDKey(keys.Message, lo), keys.After(keys.IDKey(keys.Message, hi)))
	days, err := r.days()
	r.shard.addProblem(err)
	for _, day := range days {
		found = append(found, r.keys(keys.CompletedKey(day, lo), keys.After(keys.CompletedKey(day, hi)))...)
	}
	for _, key := range found {
		other := mail.MessageID(key[len(key)-keys.IDLength:])
		if other != id && (isRenamed(id, other) || isRenamed(other, id)) {
			ids = append(ids, other)
		}
	}
	return ids
}

// days returns the days for which the replica has histories.
func (r *replica) days() (days []uint32, err error) {
	defer recoverStateError(&err)
	return state.HistoryDays(r), nil
}

// isRenamed reports whether an import derives the second ID from the first.
func isRenamed(original, id mail.MessageID) bool {
	for round := 1; round <= maxRenameRounds; round++ {
		if state.ImportIDs(original, []uint16{id.Shard()}, round)[0] == id {
			return true
		}
	}
	return false
}
