package event

import (
	"encoding/hex"
	"reflect"
	"testing"

	"quorumta/internal/formatversion"
	"quorumta/mail"
)

func TestRemarksAreSplitAndJoined(t *testing.T) {
	for _, tt := range []struct {
		code                 int
		whole, words, remark string
	}{
		{451, "Try again (later)", "Try again (later)", ""},
		{451, "Try again (later) (the next hop is rejecting other recipients too)", "Try again (later)", RemarkRejectsOthers},
		{451, RemarkNotTried, "", RemarkNotTried},
		{535, "login as ann: Error: no", "Error: no", "login as ann"},
		{535, "login as ann: No (with a new OAuth token)", "No", "login as ann; with a new OAuth token"},
		{535, "login as ann: No (no new OAuth token: denied (400); why)", "No", "login as ann; no new OAuth token: denied (400); why"},
		{0, "login as ann: cannot read the password", "login as ann: cannot read the password", ""},
	} {
		whole := mail.Reply{Code: tt.code, Text: tt.whole}
		words := mail.Reply{Code: tt.code, Text: tt.words}
		for _, a := range []Attempt{{Reply: whole}, {Reply: words, Remark: tt.remark}} {
			if reply, remark := a.Quote(); reply != words || remark != tt.remark {
				t.Errorf("Quote() of %+v = %q, %q, want %q, %q", a, reply, remark, words, tt.remark)
			}
		}
		if got := JoinRemark(words, tt.remark); got != whole {
			t.Errorf("JoinRemark(%q, %q) = %q, want %q", words, tt.remark, got, whole)
		}
	}
}

func TestAttemptDetailsAreEncodedOrDowngraded(t *testing.T) {
	apart := Attempt{Reply: mail.Reply{Text: "a"}, Remark: "b"}
	joined := Attempt{Reply: mail.Reply{Text: "a (b)"}}
	for _, tt := range []struct {
		event, old Event
		encoding   string
	}{
		{&InDoubt{Cause: DoubtCrash}, &InDoubt{}, "12061a0432024003"},
		{&Deferred{Attempt: apart}, &Deferred{Attempt: joined}, "120e1a0c420a120842031a0161520162"},
		{&Deferred{Firm: true}, &Deferred{}, "12061a0442022801"},
		{&Failed{Attempt: apart}, &Failed{Attempt: joined}, "120e1a0c4a0a120842031a0161520162"},
		{&Expired{Attempt: apart}, &Expired{Attempt: joined}, "120e1a0c520a120842031a0161520162"},
	} {
		g := Group{Events: []Event{tt.event}}
		if got := Downgrade(formatversion.AttemptDetails-1, g).Events[0]; !reflect.DeepEqual(got, tt.old) {
			t.Errorf("Downgrade(%+v) = %+v, want %+v", tt.event, got, tt.old)
		}
		encoded := Encode(Entry{Groups: []Group{Downgrade(formatversion.AttemptDetails, g)}})
		if got := hex.EncodeToString(encoded); got != tt.encoding {
			t.Errorf("%+v is encoded as %s, want %s", tt.event, got, tt.encoding)
		}
	}
}

func TestCauseOfDoubt(t *testing.T) {
	own := Attempt{Node: "n1", Transport: "smtp"}
	for _, tt := range []struct {
		stored DoubtCause
		next   Event
		want   DoubtCause
	}{
		{DoubtTimeout, nil, DoubtTimeout},
		{DoubtUnknown, nil, DoubtCrash},
		{DoubtUnknown, &Deferred{Attempt: Attempt{Node: "n1"}, Error: ErrorInternal}, DoubtCrash},
		{DoubtUnknown, &Deferred{Attempt: Attempt{Node: "n2", Transport: "smtp"}, Error: ErrorTimeout}, DoubtCrash},
		{DoubtUnknown, &Deferred{Attempt: own, Error: ErrorLost}, DoubtHangUp},
		{DoubtUnknown, &Expired{Attempt: own, Error: ErrorTimeout}, DoubtTimeout},
		{DoubtUnknown, &Deferred{Attempt: own, Error: ErrorInternal}, DoubtInterrupted},
	} {
		e := InDoubt{By: Process{Node: "n1"}, Cause: tt.stored}
		if got := e.CauseBefore(tt.next); got != tt.want {
			t.Errorf("cause %d before %+v = %d, want %d", tt.stored, tt.next, got, tt.want)
		}
	}
}
