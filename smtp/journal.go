package smtp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
	"quorumta/queue/intake"
	"quorumta/smtp/rules"
)

// Routers previews the routing of mail before delivery. It must be safe for concurrent use.
type Routers interface {
	// Journals reports whether any router names an archive.
	Journals() bool
	// Preview returns the addresses that the recipient in f expands to, and the archives that routers name on
	// the way. An error is a temporary failure.
	Preview(ctx context.Context, f *policy.Input) (members, archives []mail.Address, err error)
}

// routerHeaderLimit is the number of header bytes that router conditions can see.
const routerHeaderLimit = 64 << 10

// buildJournalReport returns the journal report for a fully received message. It returns nil if no rule or
// router requests one (PROTOCOL 53).
func (s *session) buildJournalReport(t *transaction, x *intake.Submission, upload Upload) (*intake.Journal, error) {
	var routers Routers
	if t.policy.Inspection.Routers != nil {
		routers = t.policy.Inspection.Routers()
	}
	if len(t.archives) == 0 && (routers == nil || !routers.Journals()) {
		return nil, nil
	}
	defer s.cancelOnDisconnect(t)()
	m := &StageInput{upload: upload, ctx: t.trace.ctx, header: &t.header}
	members, err := s.previewRouting(t, routers, m)
	if err != nil {
		return nil, err
	}
	archives := uniqueAddresses(t.archives)
	if len(archives) == 0 || s.wouldLoop(&t.envelope, archives) {
		return nil, nil
	}
	r := &journalReport{
		hostname: s.server.o.Hostname, postmaster: s.server.o.Postmaster, at: s.server.o.Now(),
		message: x, archives: archives, members: members, submitted: s.submission != nil || s.client.Login != "",
	}
	if err := context.Cause(m.ctx); err != nil { // the preview may have ignored it
		return nil, fmt.Errorf("cannot read the header: %w", err)
	}
	// If the header is too long to parse, the report does not distinguish To and Cc.
	r.header, err = m.Header()
	if err != nil && !errors.Is(err, header.ErrTooLong) {
		return nil, err
	}
	return r.build(), nil
}

// previewRouting previews the routing of every recipient and adds the routers' archives to the transaction. It
// returns each recipient's expansion, which is empty if unknown.
func (s *session) previewRouting(t *transaction, routers Routers, m *StageInput) ([][]mail.Address, error) {
	members := make([][]mail.Address, len(t.envelope.Recipients))
	if routers == nil {
		return members, nil
	}
	ctx, cancel := context.WithTimeout(t.trace.ctx, t.policy.StageTimeout)
	defer cancel()
	header := sync.OnceValues(func() (map[string]string, error) {
		content, err := m.Content()
		if err != nil {
			return nil, err
		}
		text, err := io.ReadAll(io.LimitReader(content, routerHeaderLimit))
		return header.ValuesByName(text), err
	})
	msg := rules.Message{PolicyActions: t.actions.List}
	for i, r := range t.envelope.Recipients {
		f := s.policyVariables(r.Address)
		f.Size = t.size
		f.Fields = policy.Fields{Vars: msg.Vars(uint32(i), nil)}
		f.Header = header
		list, archives, err := routers.Preview(ctx, f)
		if err != nil && routers.Journals() { // otherwise the report merely lacks the alias expansion
			return nil, fmt.Errorf("cannot determine whether a router requires a journal report: %w", err)
		}
		members[i] = list
		t.archives = append(t.archives, archives...)
	}
	return members, nil
}

// uniqueAddresses removes duplicates from list in place.
func uniqueAddresses(list []mail.Address) []mail.Address {
	seen := map[string]bool{}
	return slices.DeleteFunc(list, func(a mail.Address) bool {
		duplicate := seen[a.Key()]
		seen[a.Key()] = true
		return duplicate
	})
}

// wouldLoop reports whether a message may be one of our journal reports, or a bounce of one. Journaling it
// would loop forever. Only the envelope is examined, since a sender can forge any header.
func (s *session) wouldLoop(e *mail.Envelope, archives []mail.Address) bool {
	postmaster := s.server.o.Postmaster.Key()
	return !slices.ContainsFunc(e.Recipients, func(r mail.Recipient) bool {
		to := r.Address.Key()
		bounce := e.From.IsNull() && to == postmaster
		return !bounce && !slices.ContainsFunc(archives, func(a mail.Address) bool { return a.Key() == to })
	})
}
