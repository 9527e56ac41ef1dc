package state

import (
	"time"

	"quorumta/mail"
	"quorumta/queue/codec"
	"quorumta/queue/event"
	"quorumta/queue/state/keys"
	"quorumta/queue/totals"
)

// A shard keeps daily totals from the first entry that has Entry.Wall. They are sums of Changes.

// totalsHeader is the part of the shard's row that describes its daily totals.
type totalsHeader struct {
	totals.Progress
	started bool
	// gapOpen is set while a gap has no end.
	gapOpen bool
}

// describeTotalsHeader encodes or decodes a totalsHeader.
func describeTotalsHeader(f *codec.Fields, h *totalsHeader) {
	f.Bool(1, &h.started)
	f.Bool(2, &h.gapOpen)
	f.Time(3, &h.FirstChangeAt)
	f.Uint64(4, &h.Version)
	f.Uint64(5, &h.ArchivedVersion)
}

// totalsRow is a stored row of daily totals.
type totalsRow struct {
	totals.Row
	// namedApplications, in an overflow row, counts the applications of its class that have a row of their own on that day.
	namedApplications uint32
	// origin and version are set in the copy of another shard's row.
	origin, version uint64
}

// describeTotalsRow encodes or decodes a totalsRow.
func describeTotalsRow(f *codec.Fields, r *totalsRow) {
	codec.Message(f, 1, &r.Row, event.DescribeTotalsRow)
	f.Uint32(2, &r.namedApplications)
	f.Uint64(3, &r.origin)
	f.Uint64(4, &r.version)
}

// totalsID identifies one of the shard's own rows. The zero value is none.
type totalsID struct {
	day         uint32
	application uint64
}

// totalsLink ties a queued message to its row. It is zero if the message is not counted.
type totalsLink struct {
	totalsID
	// releasedAt is the wall-clock time from which latency is measured.
	releasedAt time.Time
	// minute is the minute of the day in which the message was accepted, counted from 1, or 0 if it is not measured.
	minute uint32
}

// describeTotalsLink encodes or decodes a totalsLink.
func describeTotalsLink(f *codec.Fields, l *totalsLink) {
	f.Uint32(1, &l.day)
	f.Fixed64(2, &l.application)
	f.Time(3, &l.releasedAt)
	f.Uint32(4, &l.minute) // format version 14
}

// currentTotals is the row that an entry is changing. Consecutive groups usually share it, and then it is read and
// written once.
type currentTotals struct {
	id  totalsID
	row totalsRow
}

// updateTotals adds a draft's changes to those of the entry and to the daily totals. It must be called before the
// status is written.
func (ap *entryApplier) updateTotals(d *draft) {
	ap.changes = append(ap.changes, d.changes...)
	own, copies := sumChanges(d.changes)
	now := timeOrDefault(ap.wall, d.at)
	header := &ap.shard.totals
	link := &d.status.totals
	if d.isNew() && (header.started || !ap.wall.IsZero()) {
		link.totalsID = ap.assignTotals(keys.DayOf(now), d.accepted.Originator())
		link.releasedAt = now
		if notBefore := d.accepted.NotBefore(); notBefore.After(now) {
			link.releasedAt = notBefore
		}
		if ap.measured {
			link.minute = uint32(totals.MinuteOfDay(now)) + 1
		}
	}
	if link.application == 0 || (own == totals.Counts{} && copies == totals.Counts{}) || !ap.loadTotals(link.totalsID) {
		return
	}
	row := &ap.totals.row
	row.Counts = row.Plus(own.WithLatency(now.Sub(link.releasedAt)))
	if own.Messages != 0 && link.minute != 0 {
		ap.addVolume(uint16(link.minute-1), own.Messages, d.status.size)
	}
	if copies != (totals.Counts{}) {
		ap.assignTotals(link.day, mail.RelayApplication()) // row is now the relay's
		row.Counts = row.Plus(copies.WithLatency(now.Sub(link.releasedAt)))
	}
	header.FirstChangeAt = timeOrDefault(header.FirstChangeAt, now)
	header.Version++
}

// recoverTotalsLink returns the link that a completed message had, or the zero value if it was not counted.
func (ap *entryApplier) recoverTotalsLink(a *event.Accepted, at time.Time) totalsLink {
	first := ap.shard.totals.FirstChangeAt
	if first.IsZero() || at.Before(first.Truncate(time.Second)) {
		return totalsLink{}
	}
	link := totalsLink{releasedAt: at}
	if a.NotBefore().After(at) {
		link.releasedAt = a.NotBefore()
	}
	name := a.Originator().String()
	for _, name := range []string{name, totals.OverflowName(name)} {
		link.totalsID = totalsID{keys.DayOf(at), applicationHash(name)}
		if ap.loadTotals(link.totalsID) {
			return link
		}
	}
	return totalsLink{}
}

// assignTotals returns the row that counts an application's mail of a day, and creates it if necessary.
func (ap *entryApplier) assignTotals(day uint32, application mail.Application) totalsID {
	name := application.String()
	own := totalsID{day, applicationHash(name)}
	if ap.loadTotals(own) {
		return own
	}
	if application != mail.RelayApplication() {
		overflow := totalsID{day, applicationHash(totals.OverflowName(name))}
		if !ap.loadTotals(overflow) {
			ap.createTotals(overflow, totals.OverflowName(name))
		}
		if ap.totals.row.namedApplications >= totals.MaxNames || len(name) > totals.MaxNameBytes {
			return overflow
		}
		ap.totals.row.namedApplications++
	}
	ap.createTotals(own, name)
	return own
}

// loadTotals makes a row the open one. It returns false if the row does not exist or has expired.
func (ap *entryApplier) loadTotals(id totalsID) bool {
	if ap.totals.id == id {
		return true
	}
	ap.flushTotals()
	key := ap.key.Totals(id.day, id.application)
	stored, ok := ap.r.Get(key)
	if ok {
		ap.totals.id = id
		panicIfCorrupt(key, codec.DecodeWith(&ap.decoder, stored, &ap.totals.row, describeTotalsRow))
	}
	return ok
}

// createTotals makes a new row the open one.
func (ap *entryApplier) createTotals(id totalsID, name string) {
	ap.flushTotals()
	ap.totals.id = id
	ap.totals.row.Row = totals.Row{Day: id.day, Application: name}
}

// flushTotals writes and closes the open row, if there is one.
func (ap *entryApplier) flushTotals() {
	if id := ap.totals.id; id != (totalsID{}) {
		ap.w.Set(ap.key.Totals(id.day, id.application), codec.EncodeWith(&ap.encoder, &ap.totals.row, describeTotalsRow))
		ap.totals = currentTotals{}
	}
}

// finishTotals ends an entry that has taken effect. previous is the shard's newest timestamp before that entry.
func (ap *entryApplier) finishTotals(previous time.Time) {
	ap.flushTotals()
	if ap.wall.IsZero() {
		return
	}
	if previous.After(ap.wall) {
		previous = ap.wall
	}
	ap.shard.totals.start(ap.r, ap.w, previous)
	ap.shard.totals.closeGaps(ap.r, ap.w, ap.wall)
}

// pruneTotals deletes the expired totals. It is part of pruning the history, which a leader does only while its clock
// is trusted.
func (ap *entryApplier) pruneTotals() {
	if ap.wall.IsZero() {
		return
	}
	ap.flushTotals()
	oldest := totals.OldestMonth(ap.wall)
	if end := keys.DayOf(oldest); end > 0 {
		ap.w.DeleteRange(totalsDayKey(0), totalsDayKey(end))
	}
	pruneGaps(ap.r, ap.w, oldest)
}

// totalsDayKey returns the lowest key of a day's totals.
func totalsDayKey(day uint32) []byte { return new(keys.Buffer).Totals(day, 0) }

// totalsMonthKeys returns the range of the keys of a month's totals.
func totalsMonthKeys(month time.Time) (from, to []byte) {
	return totalsDayKey(keys.DayOf(month)), totalsDayKey(keys.DayOf(month.AddDate(0, 1, 0)))
}

// totalsQueryKeys returns the range of keys that a query reads.
func totalsQueryKeys(q totals.Query) (from, to []byte) {
	from, to = totalsMonthKeys(q.Month)
	if q.Since.After(q.Month) {
		from = totalsDayKey(keys.DayOf(q.Since))
	}
	return from, to
}

// SumTotals returns the shard's answer to a query, without its series.
func SumTotals(r Reader, shard uint16, q totals.Query) totals.ShardSummary {
	byOrigin := map[uint64][]totals.Row{}
	from, to := totalsQueryKeys(q)
	scanTotals(r, from, to, func(_ []byte, row *totalsRow) bool {
		if row.Counts != (totals.Counts{}) {
			byOrigin[row.origin] = append(byOrigin[row.origin], row.Row)
		}
		return true
	})
	s := readShard(r)
	summary := totals.ShardSummary{Origin: s.totals.Origin(shard), Own: q.Sum(byOrigin[0]), Copies: map[uint64]totals.Sums{}, Gaps: readGaps(r)}
	delete(byOrigin, 0)
	for origin, rows := range byOrigin {
		summary.Copies[origin] = q.Sum(rows)
	}
	if !s.totals.started && !s.lastTimestamp.IsZero() {
		summary.Gaps = append(summary.Gaps, totals.Gap{Cause: totals.NotCounted, Until: TimelineOf(r).ToWall(s.lastTimestamp)})
	}
	return summary
}
