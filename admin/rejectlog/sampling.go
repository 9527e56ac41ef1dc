package rejectlog

import (
	"bytes"
	"net/netip"
	"slices"

	"quorumta/queue/search/syntax"
)

// pendingSummariesLocked returns the summaries of floods that have not been buffered yet, as of now.
func (l *Log) pendingSummariesLocked() []Rejection {
	var pending []Rejection
	for _, g := range l.groups {
		if g.summary != nil {
			r := *g.summary
			r.At = l.o.Now()
			pending = append(pending, r)
		}
	}
	return pending
}

// searchSummaries passes the summaries among lines to countUnlisted. A summary lists only the last of its rejections.
func (s *scanner) searchSummaries(lines []byte) {
	if s.OldestFirst || s.discards {
		return
	}
	for line := range bytes.Lines(lines) {
		// The count follows the time, and is empty unless the line is a summary.
		if line[bytes.IndexByte(line, '\t')+1] != '\t' {
			r := parseLine(line[:len(line)-1])
			s.countUnlisted(&r, r.Count-1)
		}
	}
}

// countUnlisted counts n rejections of a summary if they may match the query, whoever their recipients were.
func (s *scanner) countUnlisted(summary *Rejection, n int) {
	if s.OldestFirst || len(summary.To) == 0 || summary.At.UnixMicro() <= s.After || summary.Since.UnixMicro() >= s.Before {
		return
	}
	q := s.Query
	q.Terms = slices.DeleteFunc(slices.Clone(q.Terms), func(t syntax.Term) bool { return t.Kind == syntax.Accepted || mayNameRecipient(t) })
	if summary.matches(q) {
		s.unlisted += n
	}
}

// mayNameRecipient reports whether a recipient can satisfy t.
func mayNameRecipient(t syntax.Term) bool {
	if t.Kind == syntax.DomainOrHost {
		_, err := netip.ParseAddr(t.Text)
		return err != nil
	}
	return t.Kind == syntax.To || t.Kind == syntax.Address || (t.Kind == syntax.Text && t.Word != "")
}
