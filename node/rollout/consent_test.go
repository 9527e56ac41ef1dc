package rollout

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/admin/api"
	"quorumta/config"
)

// expectQuestions sends q as a command does, first as a check, and fails unless exactly the wanted questions stop it.
func (n *fakeNode) expectQuestions(q api.PushRequest, want ...api.QuestionName) uint64 {
	t := n.c.t
	t.Helper()
	q.By = "ann"
	q.PreviewMS = 1000
	var stored uint64
	for _, q.CheckOnly = range []bool{true, false} {
		out, err := n.Push(t.Context(), q)
		if err != nil {
			t.Fatal(err)
		}
		var got []api.QuestionName
		for _, question := range out.Questions {
			got = append(got, question.Name)
		}
		stored = out.Pushed.Number
		if fmt.Sprint(got) != fmt.Sprint(want) || (stored != 0) != (len(want) == 0 && !q.CheckOnly) {
			t.Fatalf("Push(%+v) = %+v, want the questions %v", q, out, want)
		}
	}
	n.c.settle()
	return stored
}

// previewAs makes every preview of the node have this result.
func (n *fakeNode) previewAs(impact *api.Impact, err error) {
	n.o.Impact = func(context.Context, api.ImpactRequest) (*api.ImpactResponse, error) {
		return &api.ImpactResponse{Impact: impact}, err
	}
}

func TestEachAnswerCoversOneQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeCluster(t, 3).nodes[0]
		q := api.PushRequest{Text: sharedText(1)}
		n.previewAs(&api.Impact{Losses: []string{"lost"}, Unfinished: true}, nil)
		n.expectQuestions(q, api.QuestionLoseMail, api.QuestionNoPreview)
		q.Accept = []api.QuestionName{api.QuestionNoPreview}
		n.expectQuestions(q, api.QuestionLoseMail)
		q.Accept = append(q.Accept, api.QuestionLoseMail)
		n.expectQuestions(q)
		n.expectQuestions(api.PushRequest{Text: sharedText(2), Force: true})
		n.previewAs(nil, api.ErrImpactTimeout)
		n.expectQuestions(api.PushRequest{Text: sharedText(3)}, api.QuestionNoPreview)
		n.previewAs(&api.Impact{Unknown: 5}, nil)
		n.expectQuestions(api.PushRequest{Text: sharedText(3)})
	})
}

func TestOnlyAnUndoSkipsThePreview(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeCluster(t, 3).nodes[0]
		first := n.mustPush(sharedText(1), 0).Pushed.Number
		second := n.mustPush(sharedText(2), 0).Pushed.Number
		third := n.mustPush(sharedText(3), 0).Pushed.Number
		n.previewAs(&api.Impact{Losses: []string{"lost"}}, nil)
		n.expectQuestions(api.PushRequest{Number: first}, api.QuestionLoseMail)
		n.expectQuestions(api.PushRequest{Number: second})
		n.expectQuestions(api.PushRequest{Number: third}, api.QuestionLoseMail)
	})
}

func TestPushAsksBeforeItOverwritesChangesOnANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeCluster(t, 3).nodes[0]
		n.previewAs(nil, nil)
		push := func(text string) api.PushRequest { return api.PushRequest{Text: text} }
		const fix = "drain_grace: 5s\n"
		n.expectQuestions(push(sharedText(1)))
		n.expectQuestions(api.PushRequest{Text: sharedText(1) + fix, Interactive: true})
		n.expectQuestions(push(sharedText(2)), api.QuestionOverwrite)
		n.expectQuestions(push(sharedText(2)+"drain_grace: 6s\n"), api.QuestionOverwrite)
		good := n.expectQuestions(push(sharedText(2) + fix))
		n.expectQuestions(push(sharedText(3))) // the fix has become a part of the pushed settings

		n.expectQuestions(api.PushRequest{Number: good})
		n.expectQuestions(push(sharedText(3)), api.QuestionOverwrite)
		n.expectQuestions(push(sharedText(4) + fix))

		n.mustPush(sharedText(5), 5)
		time.Sleep(10 * time.Second)
		n.expectQuestions(push(sharedText(5))) // nobody has asked for the rollback of its trial
	})
}

func TestCheckFailsIfThePushWould(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3)
		n := c.nodes[0]
		n.mustPush(sharedText(1), 600)
		q := api.PushRequest{Text: sharedText(2), CheckOnly: true, ConfirmSeconds: 60}
		if _, err := n.Push(t.Context(), q); err == nil || !strings.Contains(err.Error(), "awaiting confirmation") {
			t.Errorf("the check of a second trial = %v, want a refusal", err)
		}
		c.nodes[1].crash()
		c.nodes[2].crash()
		q.ConfirmSeconds = 0
		if _, err := n.Push(t.Context(), q); err == nil || !strings.Contains(err.Error(), "no quorum") {
			t.Errorf("the check without a quorum = %v, want a refusal", err)
		}
	})
}

func TestLiftedRestrictions(t *testing.T) {
	dir := t.TempDir()
	files := map[string]string{"ca.pem": "x", "node.pem": "x", "node.key": "x", "users": "Ann sesame\n", "others": "bob sesame\n"}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const crm = "{name: crm, clients: [192.0.2.9], recipient_domains: [else.example]}"
	const entry = "applications: [{name: shop, users: [ann], senders: [shop@corp.example], messages: 5/1h}, " + crm + "]\n"
	const base = `node: n1
hostname: n1.corp.example
postmaster: ops@corp.example
cluster: {members: {n1: "127.0.0.1:7900"}, tls: {ca: ca.pem, cert: node.pem, key: node.key}}
lookups: [{name: users, file: users}]
logins: [{name: users, password: lookups.users.get(login), plain: true}]
policy: {rcpt: [{name: authenticated, if: client.login != "", do: accept}, {name: inbound, if: rcpt.domain == "corp.example", do: accept}]}
routers: [{name: out, hosts: [a.example]}]
` + entry
	load := func(text string) *config.File {
		f, err := config.LoadText([]byte(text), filepath.Join(dir, "quorumta.yaml"), config.Options{})
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	for name, c := range map[string]struct {
		edits []string
		want  string
	}{
		"entry deleted":    {[]string{entry, ""}, "login ann (quota, senders)"},
		"user unlisted":    {[]string{"users: [ann]", "clients: [192.0.2.1]"}, "login ann (quota, senders)"},
		"senders removed":  {[]string{" senders: [shop@corp.example],", ""}, "login ann (senders)"},
		"unknown users":    {[]string{entry, "", "password: lookups.users.get(login), plain: true", "saslauthd: /run/mux"}, "login ann (quota, senders)"},
		"credential freed": {[]string{crm, "{name: crm}"}, "the credentials of crm (only_from, recipient_domains)"},
		"credential ended": {[]string{", " + crm, ""}, ""},
		"login removed":    {[]string{entry, "", "file: users", "file: others"}, ""},
		"no rule accepts":  {[]string{entry, "", `client.login != ""`, `client.login == "bob"`}, ""},
		"entry renamed":    {[]string{"name: shop", "name: store"}, ""},
		"limits are wider": {[]string{"shop@corp.example", "corp.example", "5/1h", "500/1h"}, ""},
	} {
		after := load(strings.NewReplacer(c.edits...).Replace(base))
		got := findLiftedRestrictions(load(base), after, map[string]int{"crm": 1}, func() (*config.File, error) { return after, nil })
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%s: lifted = %q, want %q", name, got, c.want)
		}
	}
}
