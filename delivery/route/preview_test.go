package route

import (
	"fmt"
	"testing"
)

func TestPreviewListsFinalRecipientsAndArchives(t *testing.T) {
	journal := func(text string) RecipientSettings {
		archives, err := environment(t).Template(text)
		if err != nil {
			t.Fatal(err)
		}
		return RecipientSettings{Journal: archives}
	}
	alias := func(local, to string) Router {
		return Router{Name: local, If: condition(t, fmt.Sprintf("rcpt.local == %q", local)), Redirect: &Redirect{Data: text(t, fmt.Sprintf("%q", to))}}
	}
	all := table(t,
		Router{Name: "watch", If: condition(t, `rcpt.local == "boss"`), Recipient: journal("board@archive.example"), Flow: Flow{Last: true}},
		alias("team", "ann@corp.example, sub@corp.example, team@corp.example"),
		alias("sub", "ann@corp.example, out@missing.example, team@corp.example"),
		alias("later", ":defer: not now"),
		Router{Name: "local", If: condition(t, `rcpt.domain in lists.ours`), Accept: "lmtp"},
		Router{
			Name: "maybe", If: condition(t, `rcpt.local == "maybe"`), MX: true,
			HostOptions: HostOptions{NotFound: ActionPass}, Recipient: journal("maybe@archive.example"),
		},
		Router{Name: "internet", MX: true, Recipient: journal("${sender.local}@archive.example")})
	for to, want := range map[string]string{
		"ann@corp.example":      "[ann@corp.example] [] <nil>",
		"boss@corp.example":     "[boss@corp.example] [board@archive.example] <nil>",
		"team@corp.example":     "[ann@corp.example out@missing.example team@corp.example] [s@archive.example] <nil>",
		"x@missing.example":     "[x@missing.example] [s@archive.example] <nil>", // DNS is not queried
		"maybe@two.example":     "[maybe@two.example] [maybe@archive.example] <nil>",
		"maybe@missing.example": "[maybe@missing.example] [s@archive.example] <nil>",
		"later@corp.example":    "[] [] the routing of <later@corp.example> was deferred: 451 4.3.0 not now",
	} {
		if got := fmt.Sprintln(all.Preview(t.Context(), facts(to))); got != want+"\n" {
			t.Errorf("Preview(%s) = %s, want %s", to, got, want)
		}
	}
	if d := all.Route(t.Context(), Request{Input: facts("boss@corp.example")}); d.Kind != Deliver || d.Router != "local" {
		t.Errorf("Route() after a journal-only router = %+v, want delivery by router local", d)
	}
	if plain := table(t, Router{Name: "local", Accept: "lmtp"}); plain.Journals() || !all.Journals() {
		t.Error("Journals() must be true only for the table with journal routers")
	}
}
