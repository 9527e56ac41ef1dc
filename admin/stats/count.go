package stats

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// entry holds the records and changes that one entry of a shard's log produced.
type entry struct {
	index   uint64
	records []state.Record
	changes []state.Change
}

// message holds the attributes under which a message's outcomes are counted.
type message struct {
	// dueAt is when the message became due for delivery.
	dueAt time.Time
	// origins holds its client, login, sender, API key and owner. Any but the last may be empty.
	origins [5]Name
	// domains holds the recipients' domains by index. open approximates the number of unfinished recipients.
	domains          []string
	queuedRecipients int
	// copies holds the indexes of its blind copies, which count as the relay's mail.
	copies map[uint32]bool
	// size is its size in bytes, and envelope the number of recipients with which it was accepted.
	size               int64
	envelopeRecipients int
}

// Limits on the counter's caches. Messages that are not cached are read from the shard's state.
const (
	maxMessages   = 1 << 14
	maxRecipients = 1 << 20
	maxNames      = 1 << 14
)

// counter counts records in per-minute buckets. It is not safe for concurrent use.
type counter struct {
	store *store
	// open holds the recently updated buckets.
	open map[openKey]*openBucket

	messages   map[mail.MessageID]*message
	recipients int
	// names interns strings, because a string from an event would keep its whole log entry in memory.
	names  map[string]string
	owners map[mail.Application]string

	// applications counts only the entries of ledTerms, the last term in which this node led each shard. The nodes'
	// metrics thus add up to those of the cluster, and a log that is replayed after a restart does not count again.
	applications *applicationCounters
	ledTerms     map[uint16]uint64
}

type openKey struct {
	shard  uint16
	minute int64
}

// openBucket is a bucket that is being updated. It includes all log entries up to the index counted, and
// possibly part of the next.
type openBucket struct {
	bucket
	id           bucketID
	countedIndex uint64
	// peerCopy is a copy from another node that has a greater weight, but may only be further along in the log. It is
	// compared again when this bucket has reached the same entry.
	peerCopy *bucket
}

// adoptPeerCopy replaces the bucket with its rival if that is more complete, before the entry index is counted.
func (s *openBucket) adoptPeerCopy(index uint64) {
	if s.peerCopy == nil || index <= s.peerCopy.index {
		return
	}
	if s.peerCopy.weight > s.weight {
		s.bucket = *s.peerCopy
	}
	s.peerCopy = nil
}

// count counts a shard's entries, ignoring records before minute from. It calls view to read the shard's state
// at most once, because every read first flushes the state from memory, which slows down mail.
func (c *counter) count(shard uint16, entries []entry, from int64, view func(func(state.Reader)) error) {
	if rest := c.countEntries(shard, entries, from, nil, true); len(rest) > 0 {
		if view(func(r state.Reader) { c.countEntries(shard, rest, from, r, false) }) != nil {
			c.countEntries(shard, rest, from, nil, false)
		}
	}
}

// countEntries adds entries to their buckets, skipping those that a bucket already includes. With stop, it
// stops at the first entry about an uncached message and returns the remaining entries.
func (c *counter) countEntries(shard uint16, entries []entry, from int64, r state.Reader, stop bool) []entry {
	for i, e := range entries {
		if len(c.messages) >= maxMessages || c.recipients > maxRecipients { // never within an entry, which needs them
			c.messages = nil
			c.recipients = 0
		}
		for j := range e.records {
			c.cacheMessage(&e.records[j])
		}
		term, hasLed := c.ledTerms[shard]
		isOwn := hasLed && len(e.records) > 0 && e.records[0].Term == term
		if stop && !c.allCached(e, isOwn) {
			return entries[i:]
		}
		for j := range e.records {
			if record := &e.records[j]; isCounted(record.Event) {
				if s := c.bucketToUpdate(shard, e.index, record.At, from); s != nil {
					c.countRecord(s, record, c.lookupMessage(record.ID, r))
				}
			}
		}
		for j := range e.changes {
			change := &e.changes[j]
			if s := c.bucketToUpdate(shard, e.index, change.At, from); s != nil && !isRemoval(change) {
				c.countChange(s, change, c.lookupMessage(change.ID, r))
			}
		}
		if isOwn {
			c.countForMetrics(e, r)
		}
		c.evictCompleted(e.changes)
	}
	return nil
}

// bucketToUpdate returns the bucket for a record or change of the entry index, and increases its weight. It returns nil
// if the bucket already includes that entry, or is before minute from.
func (c *counter) bucketToUpdate(shard uint16, index uint64, at time.Time, from int64) *bucket {
	if minuteOf(at) < from {
		return nil
	}
	s := c.bucketFor(openKey{shard, minuteOf(at)})
	s.adoptPeerCopy(index)
	if s.index < index {
		s.countedIndex = s.index
		s.index = index
	}
	if index <= s.countedIndex || index != s.index {
		return nil
	}
	s.weight++
	return &s.bucket
}

// evictCompleted drops the messages from the cache whose last recipients the changes complete.
func (c *counter) evictCompleted(changes []state.Change) {
	for i := range changes {
		change := &changes[i]
		if m := c.messages[change.ID]; m != nil {
			m.queuedRecipients += int(min(change.Accepted, 0) - change.Delivered - change.Failed - change.Removed - change.Dropped - change.Sandboxed)
			if m.queuedRecipients <= 0 {
				c.recipients -= len(m.domains)
				delete(c.messages, change.ID)
			}
		}
	}
}

// isCounted reports whether an event contributes to the statistics although it changes no recipient's outcome.
func isCounted(e event.Event) bool {
	kind := e.Kind()
	return kind == event.KindBounceReceived || kind == event.KindComplaintReceived || len(deferredRecipients(e)) > 0
}

// deferredRecipients returns the recipients that e defers because of an error. Without one, they are merely waiting.
func deferredRecipients(e event.Event) []uint32 {
	if deferred, ok := e.(*event.Deferred); ok && deferred.Error != event.ErrorNone {
		return deferred.Recipients
	}
	return nil
}

// isRemoval reports whether a change only removes a recipient, which the metrics count but the buckets do not.
func isRemoval(c *state.Change) bool {
	return c.Removed > 0 && c.Messages == 0 && c.Accepted == 0 && c.Delivered == 0 && c.Failed == 0
}

// allCached reports whether an entry can be counted without reading the shard's state. forMetrics is set if the metrics
// count it too.
func (c *counter) allCached(e entry, forMetrics bool) bool {
	for i := range e.records {
		if isCounted(e.records[i].Event) && c.messages[e.records[i].ID] == nil {
			return false
		}
	}
	for i := range e.changes {
		if c.messages[e.changes[i].ID] == nil && (forMetrics || !isRemoval(&e.changes[i])) {
			return false
		}
	}
	return true
}

// bucketFor returns the open bucket for a shard and minute. A newly opened bucket continues from the stored
// one, which may come from an earlier run or another node.
func (c *counter) bucketFor(k openKey) *openBucket {
	s := c.open[k]
	if s == nil {
		s = &openBucket{id: makeID(sourceMail+strconv.Itoa(int(k.shard)), k.minute)}
		if old := c.store.read(s.id, allRows); old != nil {
			s.bucket = *old
			s.countedIndex = old.index
		}
		if c.open == nil {
			c.open = map[openKey]*openBucket{}
		}
		c.open[k] = s
	}
	return s
}

// flush saves the open buckets to the store, and closes those that are old.
func (c *counter) flush(now int64) {
	for k, s := range c.open {
		weight, _ := c.store.weight(s.id)
		if s.weight > weight {
			c.store.put(s.id, encodedBucket{s.weight, s.encode(maxNamesPerMinute)})
		}
		if s.weight < weight {
			s.peerCopy = c.store.read(s.id, allRows)
		}
		if k.minute < now-1 {
			delete(c.open, k)
		}
	}
}

// countRecord adds a deferral, bounce or complaint of message m to the bucket s.
func (c *counter) countRecord(s *bucket, r *state.Record, m *message) {
	count := func(recipients []uint32, host string, column int) {
		for _, n := range recipients {
			c.eachRecipientRow(s, m, n, host, func(row *Row) { row[column]++ })
		}
	}
	switch e := r.Event.(type) {
	case *event.Deferred:
		count(e.Recipients, e.Attempt.Host, Deferred)
	case *event.BounceReceived:
		count([]uint32{e.Recipient}, "", Bounces)
	case *event.ComplaintReceived:
		if len(e.Recipients) == 0 { // the complaint names no recipient
			m.eachOriginRow(s, func(row *Row) { row[Complaints]++ })
		}
		count(e.Recipients, "", Complaints)
	}
}

// countChange adds a change of message m to the bucket s.
func (c *counter) countChange(s *bucket, change *state.Change, m *message) {
	if n := int64(change.Messages); n != 0 {
		add := func(row *Row) {
			row[Messages] += n
			row[Bytes] += n * m.size
		}
		m.eachOriginRow(s, add)
		m.eachDomain(func(domain string) { add(s.row(Name{Domain, domain})) })
		return
	}
	m.markCopy(int(change.Recipient), change.Copy) // the mailbox of a sandbox is no blind copy in the events
	host := change.Host
	if change.Delivered == 0 && change.Failed == 0 {
		host = ""
	}
	latency := latencyColumn(change.At.Sub(m.dueAt))
	c.eachRecipientRow(s, m, change.Recipient, host, func(row *Row) {
		row[Recipients] += int64(change.Accepted)
		row[Delivered] += int64(change.Delivered)
		row[latency] += int64(change.Delivered)
		row[Failed] += int64(change.Failed)
	})
}

// eachRecipientRow calls f with the rows that count recipient n: those for all mail, the message's origin or, for a
// blind copy, the relay, the recipient's domain, and the host unless it is "".
func (c *counter) eachRecipientRow(s *bucket, m *message, n uint32, host string, f func(*Row)) {
	if m.copies[n] {
		f(s.row(Name{}))
		f(s.row(c.internOwner(mail.RelayApplication())))
	} else {
		m.eachOriginRow(s, f)
	}
	if host != "" {
		f(s.row(c.internName(Host, host)))
	}
	if int(n) < len(m.domains) && m.domains[n] != "" {
		f(s.row(Name{Domain, m.domains[n]}))
	}
}

// markCopy notes whether the recipient with an index is a blind copy.
func (m *message) markCopy(index int, isCopy bool) {
	if !isCopy {
		return
	}
	if m.copies == nil {
		m.copies = map[uint32]bool{}
	}
	m.copies[uint32(index)] = true
}

// eachOriginRow calls f with the row for all mail and the rows for the message's client, login, sender and
// application.
func (m *message) eachOriginRow(s *bucket, f func(*Row)) {
	f(s.row(Name{}))
	for _, n := range m.origins {
		if n.Text != "" {
			f(s.row(n))
		}
	}
}

// eachDomain calls f once for each recipient domain of the message's envelope.
func (m *message) eachDomain(f func(domain string)) {
	domains := m.domains[:m.envelopeRecipients]
	if len(domains) > 1 {
		domains = slices.Compact(slices.Sorted(slices.Values(domains)))
	}
	for _, domain := range domains {
		if domain != "" {
			f(domain)
		}
	}
}

// lookupMessage returns the attributes of a message. On a cache miss it reads the history from r, which may be nil.
// An unknown message has no names.
func (c *counter) lookupMessage(id mail.MessageID, r state.Reader) *message {
	if c.messages[id] == nil && r != nil {
		history, _ := state.History(r, id)
		for i := range history {
			c.cacheMessage(&history[i])
		}
	}
	if m := c.messages[id]; m != nil {
		return m
	}
	return &message{dueAt: id.Time()}
}

// cacheMessage updates the message cache from an Accepted, Expanded or Edited record.
func (c *counter) cacheMessage(r *state.Record) {
	a, ok := r.Event.(*event.Accepted)
	if !ok {
		if k := r.Event.Kind(); k == event.KindExpanded || k == event.KindEdited {
			c.addRecipients(r)
		}
		return
	}
	if c.messages == nil {
		c.messages = map[mail.MessageID]*message{}
	}
	count := len(a.Envelope.Recipients)
	c.recipients += count
	m := &message{dueAt: r.At, origins: c.originNames(a), queuedRecipients: count, size: a.Size, envelopeRecipients: count}
	if a.Due.After(r.At) {
		m.dueAt = a.Due
	}
	for i := range a.Envelope.Recipients {
		m.domains = append(m.domains, c.internName(Domain, a.Envelope.Recipients[i].Address.Domain).Text)
		m.markCopy(i, a.Envelope.Recipients[i].Copy)
	}
	c.messages[mail.MessageID(strings.Clone(string(r.ID)))] = m
}

// addRecipients adds the new recipients of an Expanded or Edited record to a cached message. A message read
// from the state may already have them, so the list is first cut to the length that the event records.
func (c *counter) addRecipients(r *state.Record) {
	m := c.messages[r.ID]
	if m == nil {
		return
	}
	var before uint32
	var more []mail.Recipient
	switch e := r.Event.(type) {
	case *event.Expanded:
		before = e.ExpectedCount
		for i := range e.Children {
			more = append(more, e.Children[i].Recipient)
		}
	case *event.Edited:
		before = e.ExpectedCount
		for i := range e.Add {
			more = append(more, e.Add[i].Recipient)
		}
	}
	if before > 0 && int(before) < len(m.domains) {
		m.domains = m.domains[:before]
	}
	for _, r := range more {
		m.markCopy(len(m.domains), r.Copy)
		m.domains = append(m.domains, c.internName(Domain, r.Address.Domain).Text)
	}
	m.queuedRecipients += len(more)
	c.recipients += len(more)
}

// originNames returns the client, login, sender, API key and owner of an accepted message.
func (c *counter) originNames(a *event.Accepted) [5]Name {
	sender := cmp.Or(a.Envelope.From.String(), nullSender)
	return [5]Name{
		c.internName(Client, a.Client.IP), c.internName(Login, a.Client.Login), c.internName(Sender, sender),
		c.internName(App, a.Application.Name), c.internOwner(a.Originator()),
	}
}

// internOwner returns the Name of an application, with an interned text.
func (c *counter) internOwner(a mail.Application) Name {
	known, ok := c.owners[a]
	if !ok {
		if c.owners == nil || len(c.owners) >= maxNames {
			c.owners = map[mail.Application]string{}
		}
		a.Name = strings.Clone(a.Name)
		known = NameOf(Owner, a.String()).Text
		c.owners[a] = known
	}
	return Name{Owner, known}
}

// internName is like NameOf, but returns an interned copy of the text.
func (c *counter) internName(k Kind, text string) Name {
	if text == "" {
		return Name{Kind: k}
	}
	known, ok := c.names[text]
	if !ok {
		if c.names == nil || len(c.names) >= maxNames {
			c.names = map[string]string{}
		}
		text = strings.Clone(text)
		known = NameOf(k, text).Text
		c.names[text] = known
	}
	return Name{k, known}
}

// nullSender is the name of the empty envelope sender.
const nullSender = "<>"

// NameOf returns the Name under which text is counted: case-folded and truncated to maxNameBytes.
func NameOf(k Kind, text string) Name {
	if k == All {
		return Name{}
	}
	if k == Sender && text == nullSender {
		return Name{k, text}
	}
	if k != Owner {
		text = mail.Fold(text)
	} else if a, err := mail.ParseApplication(text); err == nil {
		text = a.String()
	}
	return Name{k, strings.ToValidUTF8(text[:min(len(text), maxNameBytes)], "")}
}
