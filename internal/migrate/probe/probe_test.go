package probe

import (
	"slices"
	"testing"
)

func TestCompareNeverCountsAMissingAnswerAsAMatch(t *testing.T) {
	to := func(hops ...string) (a Answer) {
		for _, hop := range hops {
			a.Routes = append(a.Routes, Route{"ann@a.example", hop})
		}
		return a
	}
	for _, c := range []struct {
		before, after Answer
		want          Outcome
	}{
		{Answer{Unknown: "no DNS"}, Answer{Unknown: "no DNS"}, NotCompared},
		{Answer{}, to(Local), NotCompared},
		{Answer{Reply: "550 a"}, Answer{Reply: "554 b"}, Same},
		{Answer{Reply: "450 a"}, Answer{Reply: "550 a"}, OtherReply},
		{to(Bounced), Answer{Reply: "550 a"}, Same},
		{Answer{Reply: "550 a"}, to(Bounced), OtherReply},
		{to(Host("A.example", ""), Local), to(Local, Host("a.example", "25")), Same},
		{to(Host("a.example", "")), to(MX("a.example", "")), OtherRoute},
		{to(Discarded), to(Local), OtherRoute},
		{Answer{Routes: to(Local).Routes, Sender: "a@a.example"}, Answer{Routes: to(Local).Routes, Sender: "b@a.example"}, OtherSender},
	} {
		if got := Compare(c.before, c.after); got != c.want {
			t.Errorf("Compare(%v, %v) = %d, want %d", c.before, c.after, got, c.want)
		}
	}
}

func TestProbesCoverEachSubjectAndItsNearMisses(t *testing.T) {
	s := Subjects{Listeners: []string{":25", ":587"}}
	s.Scan("domains = corp.example\n# comment.example\nnets = 10.1.0.0/16 [2001:db8::]/64\n192.0.2 REJECT\n/^ann@shop\\.example$/ smtp:[hub.example]:26\nabuse@ OK\nbind = 0.0.0.0\n")
	var seen []string
	for _, p := range s.Probes() {
		seen = append(seen, p.Listener, p.Client.String(), "to "+p.Recipient, "from "+p.Sender)
	}
	for _, want := range []string{
		":587", "10.1.255.255", "10.2.0.0", "2001:db8:0:1::", "192.0.2.255", "192.0.3.0", "to ann@shop.example", "from ann@shop.example", "to ann+detail@shop.example",
		"to abuse@corp.example", "to unlisted-user@sub.corp.example", "to unlisted-user@xcorp.example", "to unlisted-user@hub.example",
	} {
		if !slices.Contains(seen, want) {
			t.Errorf("no probe has %s", want)
		}
	}
	if slices.Contains(seen, "0.0.0.1") {
		t.Error("a probe has an impossible client address")
	}
	if slices.Contains(seen, "to unlisted-user@comment.example") {
		t.Error("a probe was derived from a comment")
	}
}

func TestWholeFormShowsNullSenderAndRepeatedFields(t *testing.T) {
	old := &Form{Header: []string{"X-Tag: a"}, Whole: true}
	for _, other := range []*Form{{Sender: "a@b.example", Header: old.Header}, {Header: []string{"X-Tag: a", "X-Tag: a"}}} {
		if before, _ := old.Difference(other); before == "" {
			t.Errorf("%+v matches %+v", old, other)
		}
	}
}
