package webui

import (
	"html"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
)

func TestCommandsAreSetAsCode(t *testing.T) {
	for _, marked := range []string{
		"After the repair, [quorumta queue retry --all] sends it at once.",
		"Run [quorumta queue resend --failed --app billing]. Meanwhile, [quorumta site suspend --application 'login:<b>'] keeps it.",
		"Run [quorumta search is:refused] to see why, or [quorumta apply --discard] and [quorumta cluster replicas 3].",
		"Run [quorumta test domain my-shop.example], then [quorumta queue list --age 1d --state deferred] to see why.",
		"Remove it ([quorumta cluster remove NODE]). Run [quorumta cluster certificate rotate] on a full node.",
		"Install the same <version> of quorumta on both nodes; quorumta checks it.",
	} {
		want := strings.NewReplacer("[", `<code class="command" tabindex="0">`, "]", "</code>").Replace(html.EscapeString(marked))
		if got := markCommands(strings.NewReplacer("[", "", "]", "").Replace(marked)); string(got) != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestCommandsFromNodesAreSetAsCode(t *testing.T) {
	set, err := parseTemplates(func(string) bool { return true })
	if err != nil {
		t.Fatal(err)
	}
	var status api.Status
	status.Nodes = []api.Node{{Name: "n1"}}
	status.Nodes[0].Configuration = &api.Configuration{Unapplied: []string{"<file>"}}
	const text = "correct <file>, or run quorumta apply --discard"
	for name, data := range map[string]any{
		"cluster": presenter.NewClusterPage(presenter.Clock{}, &status, false), "forecast": presenter.Preview{Notes: []string{text}},
	} {
		page, err := set.RenderMain(name, layoutData{Main: data})
		if got := string(page); err != nil || !strings.Contains(got, ">quorumta apply --discard</code>") || !strings.Contains(got, "&lt;file&gt;") {
			t.Errorf("page %s = %s, %v, want the command as code and the name escaped", name, got, err)
		}
	}
	if got := renderLine(presenter.NewLine(presenter.Untrusted(text)), nil); strings.Contains(string(got), "<code") {
		t.Errorf("a subject is set as %s, want no command", got)
	}
}
