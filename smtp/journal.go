package smtp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"quorumta/internal/policy"
	"quorumta/mail"
	fields "quorumta/mail/header"
	"quorumta/queue"
	"quorumta/smtp/rules"
)

// Routers tell ahead of delivery where mail goes. Many sessions ask at once.
type Routers interface {
	// Journals reports whether any of them names an archive.
	Journals() bool
	// Preview lists the addresses that the mail of the facts' recipient comes to, and the archives
	// that routers name on the way. An error means that nobody can tell now.
	Preview(ctx context.Context, f *policy.Facts) (members, archives []mail.Address, err error)
}

// routedHeader is how many octets of a header the conditions of routers see.
const routedHeader = 64 << 10

// journal makes the journal report on a message whose content is here, and whose header gets the
// edits; nil where no rule and no router wants one (PROTOCOL 53).
func (s *session) journal(t *transaction, x *queue.Submission, upload Upload, edits []mail.HeaderEdit) (*queue.Journal, error) {
	var routers Routers
	if t.policy.Looks.Routers != nil {
		routers = t.policy.Looks.Routers()
	}
	if len(t.archives) == 0 && (routers == nil || !routers.Journals()) {
		return nil, nil
	}
	defer s.attend(t)()
	m := &Mail{upload: upload, ctx: t.trace.ctx, changed: edits}
	members, err := s.preview(t, routers, m)
	if err != nil {
		return nil, err
	}
	archives := distinct(t.archives)
	if len(archives) == 0 || s.wouldLoop(&t.envelope, archives) {
		return nil, nil
	}
	r := &journalReport{
		hostname: s.server.o.Hostname, postmaster: s.server.o.Postmaster, at: s.server.o.Now(),
		message: x, archives: archives, members: members, submitted: s.submission != nil || s.client.Login != "",
	}
	// With a header that is too long to be read, the report does not say who is in To and Cc.
	if r.header, err = m.Header(); err != nil && !errors.Is(err, fields.ErrTooLong) {
		return nil, err
	}
	return r.journal(), nil
}

// preview asks the routers about all recipients. It adds to the transaction's archives, and returns
// the members of each recipient; none where nobody knows them.
func (s *session) preview(t *transaction, routers Routers, m *Mail) ([][]mail.Address, error) {
	members := make([][]mail.Address, len(t.envelope.Recipients))
	if routers == nil {
		return members, nil
	}
	ctx, cancel := context.WithTimeout(t.trace.ctx, t.policy.StageTime)
	defer cancel()
	header := sync.OnceValues(func() (map[string]string, error) {
		content, err := m.Content()
		if err != nil {
			return nil, err
		}
		text, err := io.ReadAll(io.LimitReader(content, routedHeader))
		return fields.Texts(text), err
	})
	letter := rules.Letter{Treatments: t.treated.List}
	for i, r := range t.envelope.Recipients {
		f := s.facts(r.Address)
		f.Size, f.Fields = t.size, policy.Fields{Vars: letter.Vars(uint32(i), nil)}
		f.Header = header
		list, archives, err := routers.Preview(ctx, f)
		if err != nil && routers.Journals() { // else the report only lacks the members of an alias
			return nil, fmt.Errorf("cannot determine whether a router requires a journal report: %w", err)
		}
		members[i], t.archives = list, append(t.archives, archives...)
	}
	return members, nil
}

// distinct has each address once.
func distinct(list []mail.Address) []mail.Address {
	seen := map[string]bool{}
	return slices.DeleteFunc(list, func(a mail.Address) bool {
		again := seen[a.Key()]
		seen[a.Key()] = true
		return again
	})
}

// wouldLoop reports whether a message may be a journal report of ours that passes here again, or
// the bounce of one. A report on it would come back as well, for ever. It goes by the envelope:
// a sender can write any header.
func (s *session) wouldLoop(e *mail.Envelope, archives []mail.Address) bool {
	postmaster := s.server.o.Postmaster.Key()
	return !slices.ContainsFunc(e.Recipients, func(r mail.Recipient) bool {
		to := r.Address.Key()
		bounce := e.From.IsNull() && to == postmaster
		return !bounce && !slices.ContainsFunc(archives, func(a mail.Address) bool { return a.Key() == to })
	})
}
