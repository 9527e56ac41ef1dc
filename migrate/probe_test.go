package migrate

import (
	"slices"
	"testing"
)

func TestCompareNeverCountsAMissingAnswerAsAMatch(t *testing.T) {
	to := func(hops ...string) (a ProbeResult) {
		for _, hop := range hops {
			a.Routes = append(a.Routes, ProbeRoute{"ann@a.example", hop})
		}
		return a
	}
	for _, c := range []struct {
		before, after ProbeResult
		want          ProbeOutcome
	}{
		{ProbeResult{UnknownReason: "no DNS"}, ProbeResult{UnknownReason: "no DNS"}, ProbeNotCompared},
		{ProbeResult{}, to(HopLocal), ProbeNotCompared},
		{ProbeResult{Reply: "550 a"}, ProbeResult{Reply: "554 b"}, ProbeSame},
		{ProbeResult{Reply: "450 a"}, ProbeResult{Reply: "550 a"}, ReplyDiffers},
		{to(HopBounced), ProbeResult{Reply: "550 a"}, ProbeSame},
		{ProbeResult{Reply: "550 a"}, to(HopBounced), ReplyDiffers},
		{to(HostHop("A.example", ""), HopLocal), to(HopLocal, HostHop("a.example", "25")), ProbeSame},
		{to(HostHop("a.example", "")), to(MXHop("a.example", "")), RouteDiffers},
		{to(HopDiscarded), to(HopLocal), RouteDiffers},
		{ProbeResult{Routes: to(HopLocal).Routes, Sender: "a@a.example"}, ProbeResult{Routes: to(HopLocal).Routes, Sender: "b@a.example"}, SenderDiffers},
	} {
		if got := CompareProbeResults(c.before, c.after); got != c.want {
			t.Errorf("Compare(%v, %v) = %d, want %d", c.before, c.after, got, c.want)
		}
	}
}

func TestProbesCoverEachSubjectAndItsNearMisses(t *testing.T) {
	s := ProbeSubjects{Listeners: []string{":25", ":587"}}
	s.Scan("domains = corp.example\n# comment.example\nnets = 10.1.0.0/16 [2001:db8::]/64\n192.0.2 REJECT\n/^ann@shop\\.example$/ smtp:[hub.example]:26\nabuse@ OK\nbind = 0.0.0.0\n")
	var seen []string
	for _, p := range s.Probes() {
		seen = append(seen, p.Listener, p.Client.String(), "to "+p.Recipient, "from "+p.Sender)
	}
	for _, want := range []string{
		":587", "10.1.255.255", "10.2.0.0", "2001:db8:0:1::", "192.0.2.255", "192.0.3.0",
		"to ann@shop.example", "from ann@shop.example", "to ann+detail@shop.example",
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
	old := &OutboundMessage{Header: []string{"X-Tag: a"}, Complete: true}
	for _, other := range []*OutboundMessage{{Sender: "a@b.example", Header: old.Header}, {Header: []string{"X-Tag: a", "X-Tag: a"}}} {
		if before, _ := old.Difference(other); before == "" {
			t.Errorf("%+v matches %+v", old, other)
		}
	}
}
