package search

import (
	"slices"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/search/index"
	"quorumta/queue/search/syntax"
)

// accept queues a message for the recipients.
func (w *world) accept(to ...mail.Address) {
	a := &event.Accepted{ID: mail.NewMessageID(w.now, 1, [5]byte{}), Size: 1, Content: []byte("x"), Subject: "Invoice"}
	a.Envelope.From = mail.Address{Local: "maria.lopez", Domain: "corp.example"}
	for _, address := range to {
		a.Envelope.Recipients = append(a.Envelope.Recipients, mail.Recipient{Address: address})
	}
	w.apply(a.ID, a)
}

// findPage returns one page of a search that uses the index.
func (w *world) findPage(text string, partial bool, before mail.MessageID) Page {
	q, err := syntax.Parse(text, w.now)
	if err != nil {
		w.t.Fatal(err)
	}
	q.Partial = partial
	shard := Shard{View: w.view, Count: w.count, Index: func(q syntax.Query, open int, from time.Time, before mail.MessageID) (CandidateIterator, error) {
		return w.index.Find(1, index.Clauses(q), open, from, before)
	}}
	p, err := shard.Find(w.t.Context(), Request{Query: q, Before: before, Limit: 10}, w.now)
	if err != nil {
		w.t.Fatal(err)
	}
	return p
}

func TestPartsOfNamesAreFoundOnlyOnRequest(t *testing.T) {
	w := newWorld(t)
	w.accept(mail.Address{Local: "o'brien", Domain: "xn--bcher-kva.example"}, mail.Address{Local: "accounts", Domain: "harbour-foods.example"})
	w.checkSearches("invoice")
	const brien, harbour = "o'brien@xn--bcher-kva.example", "accounts@harbour-foods.example"
	for text, first := range map[string]string{
		"harbour": harbour, "Harbour Foods": harbour, "harbourfoods": harbour, "to:harbour invoice since:1h is:open": harbour, "accounts@harb": harbour,
		`"harbour foods"`: harbour, "obrien": brien, "to:bücher": brien, "from:lopez": brien, "maria harbour": harbour,
	} {
		if got := w.findPage(text, true, "").Messages; len(got) != 1 || got[0].To[0] != first {
			t.Errorf("%s partly matches %+v, want the message with %s first", text, got, first)
		}
		if got := w.findPage(text, false, "").Messages; len(got) != 0 {
			t.Errorf("%s matches exactly", text)
		}
	}
	for _, text := range []string{
		"accounts", "from:harbour", "to:lopez", "harbour is:failed", "harbour until:1h", "harbour -invoice", "counts@harbour-foods.example",
	} {
		if got := w.findPage(text, true, "").Messages; len(got) != 0 {
			t.Errorf("%s matches partly", text)
		}
	}
}

func TestPartialSearchContinuesAfterItsBudget(t *testing.T) {
	w := newWorld(t)
	w.accept(mail.Address{Local: "a", Domain: "harbour-foods.example"})
	for range maxPartialScan + 2*maxPerWindow {
		w.accept(mail.Address{Local: "a", Domain: "b.example"})
	}
	first := w.findPage("harbour", true, "")
	second := w.findPage("harbour", true, first.Until)
	if !first.More || second.More || len(slices.Concat(first.Messages, second.Messages)) != 1 {
		t.Errorf("pages = %+v and %+v, want the match on the second and last", first, second)
	}
}
