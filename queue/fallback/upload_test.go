package fallback

import (
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster"
	"quorumta/internal/formatversion"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
)

func TestRecordsFollowTheFormatVersion(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	node, err := cluster.Open(cluster.Options{Name: "n1", Shards: 1, FS: vfs.NewMem(), MemoryBytes: 16 << 20, Log: log})
	must(t, err)
	defer func() { must(t, node.Close()) }()
	q := &Queue{o: Options{Cluster: queue.New(node, queue.Options{Log: log, SpoolDir: t.TempDir()})}}
	blind := mail.Recipient{Copy: true}
	g := event.Group{Events: []event.Event{
		&event.Accepted{Envelope: mail.Envelope{Recipients: []mail.Recipient{blind}}, MoreOmitted: 1, OwnClient: true},
		&event.Expanded{Children: []event.Child{{Recipient: blind}}},
	}}
	for _, level := range []int{1, formatversion.FallbackQueue, formatversion.RecipientActions} {
		q.o.FormatVersion = func() int { return level }
		stored := q.newRecord(nil, g).group.Events
		accepted := stored[0].(*event.Accepted)
		expanded := stored[1].(*event.Expanded)
		want := level == formatversion.RecipientActions
		if accepted.HasCopies() != want || (accepted.MoreOmitted > 0) != want || expanded.Children[0].Copy != want || !accepted.OwnClient {
			t.Errorf("version %d stores %+v and %+v", level, accepted, expanded)
		}
	}
}
