package admin

import (
	"errors"
	"strings"
	"testing"

	"quorumta/admin/api"
)

func TestChangesRefuseAnExclusionOfPartsOfNames(t *testing.T) {
	h := open(t)
	h.addDeadLetter(t, "harbour-foods")
	h.submit(t, "harbour-foods.example")
	h.submit(t, "printer1.example")
	for query, refused := range map[string]bool{
		"-harbour": true, "-Foods.example": true, "-harbour-foods.ex": true, "-subject:x*": true,
		"-harbour-foods.example": false, "-our-foods.example": false, `-"harbour"`: false, "-to:absent": false,
		"-to:r1": false, "-harbour to:printer1.example": false,
	} {
		selection := api.Selection{Query: query}
		_, remove := h.client.Change(t.Context(), api.ProcQueueAction, api.ActionRequest{Action: "remove", Selection: selection, By: "ann", DryRun: true})
		_, dismiss := h.client.Change(t.Context(), api.ProcDeadLetterDismiss, api.DismissRequest{Selection: selection, By: "ann", DryRun: true})
		_, resend := h.client.Change(t.Context(), api.ProcQueueResendAll,
			api.ResendAllRequest{Selection: selection, Only: api.OnlyFailed, By: "ann", DryRun: true})
		for command, err := range map[string]error{"remove": remove, "dismiss": dismiss, "resend": resend} {
			if (refused && !errors.Is(err, api.ErrInvalidRequest)) || (!refused && err != nil) {
				t.Errorf("%s %s: %v, want a refusal: %t", command, query, err, refused)
			}
		}
	}
}

// Retry and hold accept any exact exclusion. The other commands accept the spelling that their error names, which
// excludes the same mail.
func TestExactExclusionsWorkWhateverIsQueued(t *testing.T) {
	h := open(t)
	h.submit(t, "my-acme.example.org")
	apply := func(action api.Action, query string) (api.Result, error) {
		return h.client.Change(t.Context(), api.ProcQueueAction, api.ActionRequest{Action: action, Query: query, By: "ann", DryRun: true})
	}
	exact := map[string]string{}
	for _, query := range []string{"-to:acme.example", `-to:"acme.example"`, "-acme.example", "-to:acme", "-@acme", "-acme"} {
		for _, action := range []api.Action{"retry", "hold"} {
			if _, err := apply(action, query); err != nil {
				t.Errorf("%s %s: %v", action, query, err)
			}
		}
		_, err := apply("remove", query)
		if !errors.Is(err, api.ErrInvalidRequest) {
			t.Fatalf("remove %s: %v, want a refusal", query, err)
		}
		_, exact[query], _ = strings.Cut(err.Error(), "replace the term with ")
		if done, err := apply("remove", exact[query]); err != nil || done.Changed != 1 {
			t.Errorf("remove %q instead of %s changes %d, %v; want one message", exact[query], query, done.Changed, err)
		}
	}
	h.submit(t, "acme.example")
	h.submit(t, "acme")
	for query, spelling := range exact {
		if done, err := apply("remove", spelling); err != nil || done.Changed != 2 {
			t.Errorf("remove %q instead of %s changes %d, %v; want two of three messages", spelling, query, done.Changed, err)
		}
	}
	if _, err := apply("hold", "-subject:x*"); !errors.Is(err, api.ErrInvalidRequest) {
		t.Errorf("hold with a pattern: %v, want a refusal", err)
	}
}
