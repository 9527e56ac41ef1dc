package rollout

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/internal/admin/api"
)

// advisers pushes q through the first node, and returns the names of the nodes that gave advice.
func (c *fakeCluster) advisers(q api.PushRequest) (names []string) {
	c.t.Helper()
	for _, n := range c.nodes {
		n.o.CheckAndAdvise = func(context.Context, string) Findings { return Findings{Said: "advice\n"} }
	}
	done, err := c.nodes[0].Push(c.t.Context(), q)
	if err != nil {
		c.t.Fatal(err)
	}
	for _, n := range done.Nodes {
		if slices.Contains(n.Output, "advice") {
			names = append(names, n.Name)
		}
	}
	return names
}

func TestOnlyEditsOfSettingsGetAdvice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3)
		n := c.nodes[0]
		stored := n.prepare(2)
		if _, err := n.Push(t.Context(), api.PushRequest{Text: stored, By: "ann"}); err != nil {
			t.Fatal(err)
		}
		c.settle()
		own := n.ownText()
		settings := strings.Replace(stored, sharedText(2), sharedText(5), 1)
		tables := strings.Replace(n.prepare(4), sharedText(4), sharedText(2), 1)
		for _, x := range []struct {
			name string
			q    api.PushRequest
			want string
		}{
			{"apply of settings", api.PushRequest{Text: settings + own, Own: true, Interactive: true}, "n1"},
			{"apply of the named main file", api.PushRequest{Text: settings + own, Own: true, Interactive: true, Partial: true}, "n1"},
			{"apply without edits", api.PushRequest{Text: stored + own, Own: true, Interactive: true}, "n1"},
			{"apply of a listener and tables", api.PushRequest{Text: tables + strings.Replace(own, "offer", "require", 1), Own: true, Interactive: true}, "n1"},
			{"deployment of settings", api.PushRequest{Text: settings}, "n1"},
			{"apply of tables", api.PushRequest{Text: tables + own, Own: true, Interactive: true}, ""},
			{"apply of a named table", api.PushRequest{Text: tables + own, Own: true, Interactive: true, Partial: true}, ""},
			{"apply of an unchanged table", api.PushRequest{Text: stored + own, Own: true, Interactive: true, Partial: true}, ""},
			{"deployment of tables", api.PushRequest{Text: tables}, ""},
			{"user or dkim", api.PushRequest{Text: settings, Interactive: true}, ""},
			{"rollback", api.PushRequest{Number: n.history().newest.Number}, ""},
		} {
			x.q.Check = true
			if got := strings.Join(c.advisers(x.q), " "); got != x.want {
				t.Errorf("%s: advice from %q, want %q", x.name, got, x.want)
			}
		}
	})
}

func TestEditedTableGetsNoAdviceWithoutStoredVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 1)
		n := c.nodes[0]
		table := filepath.Join(filepath.Dir(n.file), "senders")
		if err := os.WriteFile(table, []byte("a.example OK\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		text := n.ownText() + sharedText(0) + "lookups: [{name: senders, file: senders}]\n"
		n.writeFile(text)
		if err := n.reload(t.Context()); err != nil {
			t.Fatal(err)
		}
		for age, want := range map[time.Duration]string{time.Minute: "n1", -time.Minute: ""} {
			if err := os.Chtimes(table, time.Time{}, time.Now().Add(-age)); err != nil {
				t.Fatal(err)
			}
			got := c.advisers(api.PushRequest{Text: text, Check: true, Own: true, Interactive: true})
			if strings.Join(got, " ") != want {
				t.Errorf("table modified %v before the reload: advice from %q, want %q", age, got, want)
			}
		}
	})
}
