package mailimport

import (
	"errors"
	"slices"
	"testing"

	"quorumta/mail"
	"quorumta/queue/event"
)

// openAll opens directories for a dry run.
func openAll(t *testing.T, paths ...string) *importRun {
	run := &importRun{o: Options{DryRun: true}, added: map[mail.MessageID]bool{}}
	for _, path := range paths {
		check(t, run.open(&Result{Directory: path}))
	}
	return run
}

// importFirst imports the first directory as if the cluster were empty, and returns its result.
func (b *importRun) importFirst(t *testing.T) *Result {
	im := b.importers[0]
	for _, id := range im.replicas[0].messageIDs() {
		check(t, im.importOne(t.Context(), im.replicas[0], id, id, nil))
	}
	for _, im := range b.importers {
		im.finish()
	}
	return im.result
}

// A witness's log can show the delivery of a message without its acceptance.
func TestOutcomesInAWitnessLogCount(t *testing.T) {
	full := newSource(t)
	delivered := full.accept(100, nil)
	partly := full.accept(100, nil, "a", "b")
	witness := newSource(t)
	witness.applies = false
	witness.deliver(delivered, 0)
	witness.deliver(partly, 0)
	r := openAll(t, full.image(), witness.image()).importFirst(t)
	if !slices.Equal(r.Completed, []mail.MessageID{delivered}) || !slices.Equal(r.Imported, []ImportedMessage{{ID: partly}}) {
		t.Errorf("result = %+v, want %s completed and %s imported", r, delivered, partly)
	}
}

func TestUnfinishedUploadIsAnErrorOnlyWithDamage(t *testing.T) {
	s := newSource(t)
	s.append(mail.NewMessageID(noon, 1, [5]byte{9}), &event.BodyPart{Content: []byte("x")})
	if r := openAll(t, s.image()).importFirst(t); !r.IsComplete() || len(r.Unfinished) != 1 {
		t.Errorf("result = %+v, want only an unfinished upload", r)
	}
	damaged := openAll(t, s.image())
	damaged.importers[0].replicas[0].shard.addProblem(errors.New("a bad block"))
	if r := damaged.importFirst(t); len(r.Incomplete) != 1 {
		t.Errorf("result with damage = %+v, want an incomplete message", r)
	}
}
