package mailimport

import (
	"context"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/fallback"
)

// importFallback imports the undelivered mail in the directory's fallback queue.
func (im *importer) importFallback(ctx context.Context) error {
	paths, err := fallback.ListFiles(vfs.Default, im.source)
	if err != nil {
		im.result.Problems = append(im.result.Problems, err.Error())
	}
	for _, path := range paths {
		r, err := im.replayFile(path)
		if err != nil {
			im.result.Problems = append(im.result.Problems, err.Error())
			continue
		}
		ids := slices.DeleteFunc(r.messageIDs(), func(id mail.MessageID) bool { return im.handled[id] })
		if err := im.importAll(ctx, r, ids); err != nil {
			return err
		}
	}
	return nil
}

// replayFile returns a replica to which only the message in a file of the fallback queue has been handed over.
func (im *importer) replayFile(path string) (*replica, error) {
	f, err := fallback.ReadFile(vfs.Default, path)
	if err != nil {
		return nil, err
	}
	groups := f.Groups()
	r := newReplica(im.dir.Shard(groups[0].ID.Shard()), true)
	r.file = f
	apply := func(g event.Group) error { return r.apply(1, event.Entry{Term: 1, Groups: []event.Group{g}}) }
	for _, g := range groups {
		for _, e := range g.Events {
			a, ok := e.(*event.Accepted)
			if !ok {
				continue
			}
			err := f.LoadContent(a, func(part *event.BodyPart) error {
				return apply(event.Group{ID: a.ID, At: g.At, Events: []event.Event{part}})
			})
			if err != nil {
				return nil, err
			}
		}
		if err := apply(g); err != nil {
			return nil, err
		}
	}
	return r, nil
}
