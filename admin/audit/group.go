package audit

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	// burstWindow is how long the same request about other messages shares a record.
	burstWindow = 10 * time.Second
	// maxBurst is the maximum number of messages in such a record.
	maxBurst = 1000
	// maxItemBytes is the length of the longest item that a group lists. It keeps a record small.
	maxItemBytes = 32
	// maxGroupWindow is the longest time that one record covers.
	maxGroupWindow = time.Hour
	// maxGroups is the number of groups at which all of them are ended.
	maxGroups = 5000
)

// repeatWindows says for how long the repetitions of a request share a record. In other classes, each has its own.
var repeatWindows = map[Class]time.Duration{Read: maxGroupWindow, Login: burstWindow, FailedLogin: time.Minute, Denied: time.Minute}

// groupKey holds the fields that must match for requests to form a group.
type groupKey struct {
	class                                                    Class
	by, action, arguments, reason, failure, skipped, subject string
	unknown                                                  bool
	batch                                                    string
}

// group is a period in which similar requests share a record.
type group struct {
	endsAt time.Time
	// firstItem is the item that the first request named.
	firstItem string
	// shared is the record of the later requests, or nil.
	shared *entry
}

// groupKeyOf returns the key of the requests that differ from r only in the items that they name.
func groupKeyOf(r *Record) groupKey {
	k := groupKey{
		class: r.Class, by: r.By, action: r.Action, arguments: r.Arguments, reason: r.Reason,
		failure: r.Error, skipped: fmt.Sprint(r.Skipped), unknown: r.OutcomeUnknown, batch: r.batch,
	}
	if len(r.Affected) == 1 {
		k.failure = strings.ReplaceAll(r.Error, r.Affected[0], "")
	}
	return k
}

// repeatKeyOf returns the key of the repetitions of r.
func repeatKeyOf(r *Record) groupKey {
	k := groupKeyOf(r)
	k.subject = fmt.Sprintf("%q", r.Affected)
	if r.isRefusal() { // a user cannot multiply records by varying the request
		k.arguments = ""
		k.reason = ""
		k.subject = "any"
	}
	return k
}

// groupForLocked returns the current group with the key. If there is none, it starts one and reports that.
func (o *outbox) groupForLocked(k groupKey, window time.Duration) (g *group, started bool) {
	now := time.Now()
	g = o.groups[k]
	if g != nil && now.Before(g.endsAt) {
		return g, false
	}
	if len(o.groups) >= maxGroups {
		o.endGroupsLocked()
	}
	g = &group{endsAt: now.Add(window)}
	o.groups[k] = g
	return g, true
}

// endGroupsLocked makes the records of all groups ready for replication.
func (o *outbox) endGroupsLocked() {
	for _, g := range o.groups {
		if g.shared != nil {
			g.shared.growsUntil = time.Time{}
		}
	}
	clear(o.groups)
}

// addToGroupLocked adds a request to the group's shared record, which it starts if there is none that can grow.
func (o *outbox) addToGroupLocked(g *group, r Record) {
	if g.shared == nil || !g.shared.canGrow() {
		g.shared = o.appendLocked(r, g.endsAt)
		return
	}
	shared := &g.shared.record
	shared.Until = r.At
	shared.Repeats += r.Repeats
	if r.Repeats == 0 {
		shared.Count += r.Count
		shared.Matched += r.Matched
		shared.UnknownCount += r.UnknownCount
		shared.Skipped = maps.Clone(shared.Skipped) // a reader may have the map
		for reason, n := range r.Skipped {
			shared.Skipped[reason] += n // the group's key ensures that it has the same reasons
		}
	}
	o.outdated = true
	if len(r.Affected) == 1 && len(r.Affected[0]) <= maxItemBytes && !slices.Contains(shared.Affected, r.Affected[0]) {
		shared.Affected = append(shared.Affected, r.Affected[0])
		o.markUnsavedLocked(g.shared) // counts alone are saved later
	}
	if len(shared.Affected) >= maxBurst {
		g.shared.growsUntil = time.Time{}
	}
}

// add adds a request to the outbox. It returns the request's own entry, or nil if the request was merged into a group's
// shared record: as a repetition, as part of a batch, or as the same action on another message within burstWindow.
func (o *outbox) add(r Record) *entry {
	o.mu.Lock()
	defer o.mu.Unlock()
	if window, ok := repeatWindows[r.Class]; ok {
		if g, isNewGroup := o.groupForLocked(repeatKeyOf(&r), window); !isNewGroup {
			r.Repeats = 1
			if r.isRefusal() { // the details differ between the requests
				r.Arguments = ""
				r.Reason = ""
			}
			o.addToGroupLocked(g, r)
			return nil
		}
	}
	if r.batch != "" && r.Class == Mail {
		g, _ := o.groupForLocked(groupKeyOf(&r), maxGroupWindow)
		o.addToGroupLocked(g, r)
		return nil
	}
	if (r.Class == Mail || r.Class == Read) && len(r.Affected) == 1 && len(r.Affected[0]) <= maxItemBytes {
		g, isNewGroup := o.groupForLocked(groupKeyOf(&r), burstWindow)
		if isNewGroup {
			g.firstItem = r.Affected[0]
		}
		// A second action on the same message gets its own record, so that the order of actions is kept.
		if r.Affected[0] != g.firstItem && (g.shared == nil || !slices.Contains(g.shared.record.Affected, r.Affected[0])) {
			o.addToGroupLocked(g, r)
			return nil
		}
	}
	return o.appendLocked(r, time.Time{})
}

// endBatch makes the records of a batch ready for replication.
func (o *outbox) endBatch(batch string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for k, g := range o.groups {
		if k.batch != batch {
			continue
		}
		if g.shared != nil {
			g.shared.growsUntil = time.Time{}
		}
		delete(o.groups, k)
	}
}

// addOnce adds a request unless the same one was added less than maxGroupWindow ago, and reports whether it did.
func (o *outbox) addOnce(r Record) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, started := o.groupForLocked(repeatKeyOf(&r), maxGroupWindow)
	if started {
		o.appendLocked(r, time.Time{})
	}
	return started
}
