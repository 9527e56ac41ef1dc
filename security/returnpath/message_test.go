package returnpath_test

import (
	"strings"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/security/returnpath"
)

func TestTagCarriesMessageID(t *testing.T) {
	const id = "06h9c3f11c012wxxev5f"
	tagger := &returnpath.BATVTagger{Keys: map[int][]byte{1: []byte("secret")}, Key: 1, Days: 7, WithID: true}
	now, ann := time.Date(2026, 12, 25, 12, 0, 0, 0, time.UTC), mail.Address{Local: "ann", Domain: "corp.example"}
	tagged, err := tagger.TagMessage(ann, id, now)
	if plain, failed := tagger.Check(tagged, now); err != nil || failed != nil || plain != ann || tagger.MessageID(tagged, now) != id {
		t.Fatalf("TagMessage() = %s, %v; Check error = %v; want a valid tag with the ID", tagged, err, failed)
	}
	for name, local := range map[string]string{
		"another id":          strings.Replace(tagged.Local, "ev5f", "ev5g", 1),
		"no id":               strings.Replace(tagged.Local, id, "", 1),
		"the id in a mailbox": strings.Replace(tagged.Local, id+"=", "="+id, 1),
		"another mailbox":     tagged.Local + "a",
	} {
		forged := mail.Address{Local: local, Domain: ann.Domain}
		if _, err := tagger.Check(forged, now); err == nil || tagger.MessageID(forged, now) != "" {
			t.Errorf("%s: forged address %s was accepted", name, forged)
		}
	}
	if got := tagger.MessageID(tagged, now.AddDate(0, 0, 9)); got != "" {
		t.Errorf("Message() of an expired tag = %s, want no ID", got)
	}
	long := mail.Address{Local: strings.Repeat("a", 40), Domain: ann.Domain}
	short, err := tagger.TagMessage(long, id, now)
	if plain, _ := tagger.Check(short, now); err != nil || short == long || plain != long || tagger.MessageID(short, now) != "" {
		t.Errorf("TagMessage(long address) = %s, %v; want a valid tag without the ID", short, err)
	}
}
