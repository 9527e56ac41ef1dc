package admin

import (
	"cmp"
	"context"
	"errors"

	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
)

// importer adds the messages and outcomes of another queue to this one.
type importer struct {
	node  *cluster.Node
	queue *queue.Queue
}

// checkImport returns those of the messages whose acceptance the cluster has not committed.
func (s *importer) checkImport(ctx context.Context, q *api.ImportCheckRequest) (*api.ImportCheck, error) {
	if len(q.IDs) > api.MaxImportIDs {
		return nil, invalidArgumentf("too many message IDs; the maximum is %d", api.MaxImportIDs)
	}
	out := &api.ImportCheck{Missing: map[mail.MessageID]mail.MessageID{}, Keys: s.node.Keys().Ring().IDs(), HistoryStart: s.queue.HistoryStart()}
	for _, text := range q.IDs {
		id, err := mail.ParseMessageID(string(text))
		if err != nil {
			return nil, invalidArgumentf("%q: %v", text, err)
		}
		as, err := s.queue.ImportID(ctx, id)
		if err != nil {
			return nil, err
		}
		if as != "" {
			out.Missing[text] = as
		}
	}
	return out, nil
}

// decodeImport returns the message ID and the events of a request. There is at least one event.
func decodeImport(q *api.ImportRequest) (mail.MessageID, []event.Event, error) {
	id, err := mail.ParseMessageID(string(q.ID))
	if err != nil {
		return "", nil, invalidArgumentf("%q: %v", q.ID, err)
	}
	entry, err := event.Decode(q.Events)
	if err != nil {
		return "", nil, invalidArgumentf("cannot decode message %s, which a newer version may have written: %v", id, err)
	}
	if len(entry.Groups) != 1 || len(entry.Groups[0].Events) == 0 {
		return "", nil, invalidArgumentf("the request must contain exactly one group of events")
	}
	return id, entry.Groups[0].Events, nil
}

// importPart stores a part of a large message. It is not audited, because parts alone do not make a message.
func (s *importer) importPart(ctx context.Context, q *api.ImportRequest) (*api.Result, error) {
	id, events, err := decodeImport(q)
	if err != nil {
		return nil, err
	}
	part, ok := events[0].(*event.BodyPart)
	if !ok || len(events) > 1 {
		return nil, invalidArgumentf("the request must contain exactly one part of a message")
	}
	if err := s.queue.DecryptImport(cmp.Or(q.Original, id), part); err != nil {
		return rejectedImport(err), nil
	}
	return &api.Result{}, s.queue.ImportPart(ctx, id, part)
}

// importMessage adds a message from a data directory to the queue, in the state "restored".
func (s *importer) importMessage(ctx context.Context, q *api.ImportRequest) (*api.Result, error) {
	if actorName(ctx, q.By) == "" {
		return nil, invalidArgumentf("the request must name a user in its \"by\" field, for the audit log")
	}
	id, events, err := decodeImport(q)
	if err != nil {
		return nil, err
	}
	a, ok := events[0].(*event.Accepted)
	if !ok {
		return nil, invalidArgumentf("the events of message %s do not begin with its acceptance", id)
	}
	if err := s.queue.DecryptImport(cmp.Or(q.Original, id), a); err != nil {
		return rejectedImport(err), nil
	}
	a.ID = id
	var hold event.Held
	if held, ok := events[len(events)-1].(*event.Held); ok && len(held.Recipients) == 0 {
		hold = *held
		events = events[:len(events)-1]
	}
	err = s.queue.Import(ctx, a, events[1:], hold)
	if errors.Is(err, queue.ErrRefused) {
		return rejectedImport(err), nil
	}
	return singleChangeResult(err)
}

// rejectedImport returns the response for a message that cannot be imported, although others may be.
func rejectedImport(reason error) *api.Result {
	done := api.UnchangedResult("rejected by the queue")
	done.ImportErrors = []string{reason.Error()}
	return done
}
