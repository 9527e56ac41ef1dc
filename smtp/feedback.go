package smtp

import (
	"io"
	"slices"
	"strings"

	"quorumta/mail/feedback"
)

// mayBeFeedback reports whether a message may be a bounce or a complaint and should be parsed as one.
func mayBeFeedback(t *transaction) bool {
	return t.originalSender.IsNull() || strings.EqualFold(t.originalSender.Local, "mailer-daemon") || t.header.IsReport() ||
		feedback.IsComplaintSubject(t.header.Subject())
}

// recordFeedback adds a bounce or complaint to the history of the message that it refers to (PROTOCOL 54). It
// runs before the 250 reply, so the client resends the report after an error.
func (s *session) recordFeedback(t *transaction, content func() (io.Reader, error)) error {
	if s.server.o.Queue == nil || !mayBeFeedback(t) {
		return nil
	}
	text, err := content()
	if err != nil {
		return err
	}
	report, err := feedback.Read(text)
	if report == nil {
		return err
	}
	if t.returnPathID != "" && !slices.Contains(report.IDs, t.returnPathID) {
		report.IDs = slices.Insert(report.IDs, 0, t.returnPathID)
	}
	kind := "bounce"
	result := "recorded"
	if report.Complaint != "" {
		kind = "complaint"
	}
	id, added, err := s.server.o.Queue.RecordFeedback(t.trace.ctx, report, s.client.IP)
	switch {
	case err != nil:
		return err
	case id == "":
		result = "unmatched"
	case added == 0:
		result = "repeated"
	}
	s.server.metrics.countFeedback(t.trace.ctx, kind, result)
	s.server.o.Log.InfoContext(t.trace.ctx, kind+" received", "about", id, "result", result, "recipients", added, "client", s.client.IP)
	return nil
}
