package state

import "quorumta/mail"

// Period is the common prefix of the message IDs that were generated within about four minutes. Summaries of the queue
// are kept by period, so that a change to one message leaves most of them valid.
type Period string

const (
	// periodLength leaves out 18 bits of the timestamp, which is in milliseconds.
	periodLength = 6
	// maxCachedEntries limits the total size of the summaries in a PeriodCache.
	maxCachedEntries = 50_000
)

// PeriodOf returns the period of a message.
func PeriodOf(id mail.MessageID) Period { return Period(id[:min(len(id), periodLength)]) }

// end returns a string that sorts after the IDs of the period, and before those of all later ones.
func (p Period) end() mail.MessageID { return mail.MessageID(p + "\xff") }

// QueuedPeriods iterates over the periods that have queued messages, oldest first. It loads no message.
func QueuedPeriods(r Reader) func(yield func(Period) bool) {
	return func(yield func(Period) bool) {
		for after := mail.MessageID(""); ; {
			var next Period
			EachQueued(r, after, func(id mail.MessageID) bool {
				next = PeriodOf(id)
				return false
			})
			if next == "" || !yield(next) {
				return
			}
			after = next.end()
		}
	}
}

// EachPartInPeriod is like EachMessagePart for the queued messages of one period.
func EachPartInPeriod(r Reader, p Period, f func(part *Message) bool) {
	eachPart(r, mail.MessageID(p), p.end(), partSize, func(m *Message, _ bool) bool { return f(m) })
}

// PeriodCache holds the summaries that one pass over a shard has used, for the next pass. The zero value is empty. It is
// not safe for concurrent use until its pass has ended.
type PeriodCache[S any] struct {
	periods map[Period]periodSummary[S]
	size    int
}

// periodSummary is the summary of a period in one version of the shard.
type periodSummary[S any] struct {
	summary S
	version Version
}

// Get returns the summary of a period, unless one of its messages may have changed since then.
func (c *PeriodCache[S]) Get(r Reader, p Period) (summary S, ok bool) {
	cached := c.periods[p]
	return cached.summary, cached.version.Covers(r, p)
}

// Put stores the summary of a period as it is in r, unless the cache is full. size is its number of entries.
func (c *PeriodCache[S]) Put(r Reader, p Period, summary S, size int) {
	if c.size+size > maxCachedEntries {
		return
	}
	if c.periods == nil {
		c.periods = map[Period]periodSummary[S]{}
	}
	c.periods[p] = periodSummary[S]{summary: summary, version: VersionOf(r)}
	c.size += size
}
