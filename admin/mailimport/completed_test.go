package mailimport

import (
	"testing"

	"quorumta/mail"
	"quorumta/queue/event"
)

func TestOnlyCompletedMessagesAreRecorded(t *testing.T) {
	s := newSource(t)
	delivered := s.accept(100, nil)
	s.deliver(delivered, 0)
	partly := s.accept(100, nil, "a", "b")
	s.deliver(partly, 0)
	removed := s.accept(100, nil)
	s.append(removed, &event.Removed{By: "anna"})
	withdrawn := s.accept(100, nil) // another leader may have acknowledged it
	s.append(withdrawn, &event.Removed{Withdrawn: true})
	run := openAll(t, s.image())
	defer run.importers[0].finish()
	for id, want := range map[mail.MessageID]bool{delivered: true, removed: true, partly: false, withdrawn: false} {
		if a := completedAcceptance(run.copies(id)); (a != nil) != want {
			t.Errorf("completedAcceptance(%s) = %+v, want a result: %v", id, a, want)
		}
	}
}
