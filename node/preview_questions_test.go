package node

import (
	"fmt"
	"strings"
	"testing"

	"quorumta/queue/event"
	"quorumta/toolchain/preview"
)

func TestQuestionsAboutApplications(t *testing.T) {
	t.Parallel()
	f := newPreviewFixture(t)
	for _, sender := range []string{"ann", "ann", "eve"} {
		delivered := &event.Delivered{Recipients: []uint32{0}, Attempt: event.Attempt{Router: "smarthost"}}
		f.history.add(t, sender+"@corp.example", []string{"bob@dest.example"}, "", delivered)
	}
	const (
		entry  = "applications: [{name: app, clients: [192.0.2.1]"
		plain  = entry + "}]"
		tables = plain + ", lists: {listed: [ann@corp.example], others: [zoe@corp.example]}"
	)
	for _, test := range []struct{ before, after, want string }{
		{plain, entry + ", senders: [eve@corp.example]}]", "reject-application"},
		{plain, tables + `, rcpt: [{name: x, if: '!(sender.address in lists.others)', do: reject}]`, "reject-application"},
		{plain, entry + ", senders: [ann@corp.example]}]", ""},
		{plain, plain + `, rcpt: [{name: x, do: defer}]`, ""},
		{plain, tables + `, rcpt: [{name: x, if: 'sender.address in lists.listed', do: reject}]`, ""},
		{"", `rcpt: [{name: x, do: reject}]`, ""},
		{entry + ", senders: [else.example]}]", entry + ", senders: [other.example]}]", ""},
		{entry + ", sandbox: {to: qa@corp.example}}]", entry + ", sandbox: {to: test@corp.example}}]", ""},
	} {
		result := f.preview(t, test.before, test.after, nil)
		var names []string
		for _, question := range preview.Summarize(result.Preview, nil).Questions() {
			names = append(names, fmt.Sprint(question.Name))
		}
		if got := strings.Join(names, " "); got != test.want {
			t.Errorf("from %s to %s: questions = %q, want %q: %s", test.before, test.after, got, test.want, result.Summary)
		}
	}
}

func TestQuestionAboutOneOfSeveralClients(t *testing.T) {
	t.Parallel()
	f := newPreviewFixture(t)
	for _, client := range []string{"198.51.100.1", "198.51.100.1", "198.51.100.2"} {
		f.history.add(t, "ann@corp.example", []string{"bob@dest.example"}, "").Client.IP = client
	}
	for _, test := range []struct{ before, after, want string }{
		{"198.51.100.1, 198.51.100.2", "198.51.100.1, 198.51.100.22", "app (from the replaced address 198.51.100.2)"},
		{"198.51.100.1, 198.51.100.2", "198.51.100.1", ""},
		{"198.51.100.1, 198.51.100.2, 198.51.100.3", "198.51.100.1, 198.51.100.2, 198.51.100.33", ""},
		{"198.51.100.0/24", "198.51.100.0/31", ""},
	} {
		const settings = `applications: [{name: app, clients: [%s]}]`
		result := f.preview(t, fmt.Sprintf(settings, test.before), fmt.Sprintf(settings, test.after), nil)
		if got := strings.Join(result.RejectedApplications, " "); got != test.want {
			t.Errorf("from %s to %s: rejected = %q, want %q: %s", test.before, test.after, got, test.want, result.Summary)
		}
	}
}

func TestPreviewFollowsARenamedListener(t *testing.T) {
	t.Parallel()
	f := newPreviewFixture(t)
	for _, node := range []string{"n1", "n2"} { // another node may have a listener of its own
		a := f.history.add(t, "ann@corp.example", []string{"bob@dest.example"}, "")
		a.Client.Listener = "old"
		a.Submitter.Node = node
	}
	if got := f.preview(t, "", "rcpt: [{name: x, do: reject}]", nil); got.Changed != 1 || got.Unknown != 1 {
		t.Errorf("%s; want one changed and one unknown decision", got.Summary)
	}
}
