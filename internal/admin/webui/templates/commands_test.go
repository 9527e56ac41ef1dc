package templates

import (
	"html"
	"strings"
	"testing"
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
