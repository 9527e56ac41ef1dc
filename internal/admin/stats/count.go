package stats

import (
	"strconv"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// entry holds the records that one entry of a shard's log produced.
type entry struct {
	index   uint64
	records []state.Record
}

// message holds the attributes under which a message's outcomes are counted.
type message struct {
	// released is when the message became due for delivery.
	released time.Time
	// from holds its client, login, sender, API key and owner. Any but the last may be empty.
	from [5]Name
	// domains holds the recipients' domains by index. open approximates the number of unfinished recipients.
	domains []string
	open    int
	// copies holds the indexes of its blind copies, which count as the relay's mail.
	copies map[uint32]bool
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
}

type openKey struct {
	shard  uint16
	minute int64
}

// openBucket is a bucket that is being updated. It includes all log entries up to the index counted, and
// possibly part of the next.
type openBucket struct {
	bucket
	id      bucketID
	counted uint64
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
		if stop && !c.allCached(e.records) {
			return entries[i:]
		}
		for j := range e.records {
			record := &e.records[j]
			if !isCounted(record.Event) || minuteOf(record.At) < from {
				c.cacheMessage(record)
				continue
			}
			m := c.lookupMessage(record, r)
			s := c.bucketFor(openKey{shard, minuteOf(record.At)})
			if s.index < e.index {
				s.counted, s.index = s.index, e.index
			}
			if e.index > s.counted && e.index == s.index {
				s.weight++
				c.countRecord(&s.bucket, record, m)
			}
			if m.open -= completedRecipients(record.Event); m.open <= 0 {
				delete(c.messages, record.ID)
			}
		}
	}
	return nil
}

// isCounted reports whether an event contributes to the statistics.
func isCounted(e event.Event) bool {
	switch e := e.(type) {
	case *event.Accepted, *event.Delivered, *event.Failed, *event.Expired, *event.BounceReceived, *event.ComplaintReceived:
		return true
	case *event.Deferred:
		return e.Error != event.ErrorNone // without an error, the recipient is merely waiting
	}
	return false
}

// completedRecipients returns the number of recipients that e delivers, fails or expires.
func completedRecipients(e event.Event) int {
	switch e := e.(type) {
	case *event.Delivered:
		return len(e.Recipients)
	case *event.Failed:
		return len(e.Recipients)
	case *event.Expired:
		return len(e.Recipients)
	}
	return 0
}

// allCached reports whether the records can be counted without reading the shard's state.
func (c *counter) allCached(records []state.Record) bool {
	for i := range records {
		if e := records[i].Event; isCounted(e) && e.Kind() != event.KindAccepted && c.messages[records[i].ID] == nil {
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
			s.bucket, s.counted = *old, old.index
		}
		if c.open == nil {
			c.open = map[openKey]*openBucket{}
		}
		c.open[k] = s
	}
	return s
}

// flush saves the open buckets to the store, and closes those that are old or have been superseded.
func (c *counter) flush(now int64) {
	for k, s := range c.open {
		weight, _ := c.store.weight(s.id)
		if s.weight > weight {
			c.store.put(s.id, stored{s.weight, s.encode(maxNamesPerMinute)})
		}
		if s.weight < weight || k.minute < now-1 {
			delete(c.open, k)
		}
	}
}

// countRecord adds one record of message m to the bucket s.
func (c *counter) countRecord(s *bucket, r *state.Record, m *message) {
	switch e := r.Event.(type) {
	case *event.Accepted:
		m.eachOriginRow(s, func(row *Row) {
			row[Messages]++
			row[Recipients] += uint64(len(m.domains) - len(m.copies))
			row[Bytes] += uint64(e.Size)
		})
		c.addCopies(s, len(m.copies), Recipients)
		m.eachDomain(func(domain string, recipients int) {
			row := s.row(Name{Domain, domain})
			row[Messages]++
			row[Recipients] += uint64(recipients)
			row[Bytes] += uint64(e.Size)
		})
	case *event.Delivered:
		c.countOutcome(s, m, e.Recipients, e.Attempt.Host, Delivered, latencyColumn(r.At.Sub(m.released)))
	case *event.Deferred:
		c.countOutcome(s, m, e.Recipients, e.Attempt.Host, Deferred)
	case *event.Failed:
		c.countOutcome(s, m, e.Recipients, e.Attempt.Host, Failed)
	case *event.Expired:
		c.countOutcome(s, m, e.Recipients, e.Attempt.Host, Failed)
	case *event.BounceReceived:
		c.countOutcome(s, m, []uint32{e.Recipient}, "", Bounces)
	case *event.ComplaintReceived:
		if len(e.Recipients) == 0 { // the complaint names no recipient
			m.eachOriginRow(s, func(row *Row) { row[Complaints]++ })
		}
		c.countOutcome(s, m, e.Recipients, "", Complaints)
	}
}

// countOutcome adds the recipients to the given columns of the rows for all mail, the message's origin, the
// host and each recipient's domain.
func (c *counter) countOutcome(s *bucket, m *message, recipients []uint32, host string, numbers ...int) {
	add := func(row *Row, n int) {
		for _, i := range numbers {
			row[i] += uint64(n)
		}
	}
	copies := 0
	for _, n := range recipients {
		if m.copies[n] {
			copies++
		}
	}
	if copies < len(recipients) {
		m.eachOriginRow(s, func(row *Row) { add(row, len(recipients)-copies) })
	}
	c.addCopies(s, copies, numbers...)
	if host != "" {
		add(s.row(c.internName(Host, host)), len(recipients))
	}
	for _, n := range recipients {
		if int(n) < len(m.domains) && m.domains[n] != "" {
			add(s.row(Name{Domain, m.domains[n]}), 1)
		}
	}
}

// addCopies adds blind copies to the given columns of the rows for all mail and for the relay's own.
func (c *counter) addCopies(s *bucket, copies int, numbers ...int) {
	if copies == 0 {
		return
	}
	for _, name := range []Name{{}, c.internOwner(mail.RelayApplication())} {
		for _, i := range numbers {
			s.row(name)[i] += uint64(copies)
		}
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
	for _, n := range m.from {
		if n.Text != "" {
			f(s.row(n))
		}
	}
}

// eachDomain calls f once for each recipient domain of the message, with its number of recipients.
func (m *message) eachDomain(f func(domain string, recipients int)) {
	if len(m.domains) == 1 && m.domains[0] != "" {
		f(m.domains[0], 1)
		return
	}
	perName := map[string]int{}
	for _, domain := range m.domains {
		perName[domain]++
	}
	delete(perName, "")
	for domain, n := range perName {
		f(domain, n)
	}
}

// lookupMessage returns the attributes of a record's message. On a cache miss it reads the history from r,
// which may be nil. An unknown message has no names.
func (c *counter) lookupMessage(record *state.Record, r state.Reader) *message {
	c.cacheMessage(record)
	if c.messages[record.ID] == nil && r != nil {
		history, _ := state.History(r, record.ID)
		for i := range history {
			c.cacheMessage(&history[i])
		}
	}
	if m := c.messages[record.ID]; m != nil {
		return m
	}
	return &message{released: record.ID.Time()}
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
	if c.recipients += len(a.Envelope.Recipients); c.messages == nil || len(c.messages) >= maxMessages || c.recipients > maxRecipients {
		c.messages, c.recipients = map[mail.MessageID]*message{}, len(a.Envelope.Recipients)
	}
	m := &message{released: r.At, from: c.originNames(a), open: len(a.Envelope.Recipients)}
	if a.Due.After(r.At) {
		m.released = a.Due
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
		before = e.Count
		for i := range e.Into {
			more = append(more, e.Into[i].Recipient)
		}
	case *event.Edited:
		before = e.Count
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
	m.open += len(more)
	c.recipients += len(more)
}

// originNames returns the client, login, sender, API key and owner of an accepted message.
func (c *counter) originNames(a *event.Accepted) [5]Name {
	return [5]Name{
		c.internName(Client, a.Client.IP), c.internName(Login, a.Client.Login), c.internName(Sender, a.Envelope.From.String()),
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

// NameOf returns the Name under which text is counted: case-folded and truncated to maxNameBytes.
func NameOf(k Kind, text string) Name {
	if k == All {
		return Name{}
	}
	if k != Owner {
		text = mail.Fold(text)
	} else if a, err := mail.ParseApplication(text); err == nil {
		text = a.String()
	}
	return Name{k, strings.ToValidUTF8(text[:min(len(text), maxNameBytes)], "")}
}
