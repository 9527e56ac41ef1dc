package admin

import (
	"errors"
	"testing"

	"quorumta/internal/admin/api"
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
		_, remove := h.client.ApplyAction(t.Context(), api.ActionRequest{Action: "remove", Selection: selection, By: "ann", DryRun: true})
		_, dismiss := h.client.Dismiss(t.Context(), api.DismissRequest{Selection: selection, By: "ann", DryRun: true})
		_, resend := h.client.ResendAll(t.Context(), api.ResendAllRequest{Selection: selection, Only: api.OnlyFailed, By: "ann", DryRun: true})
		for command, err := range map[string]error{"remove": remove, "dismiss": dismiss, "resend": resend} {
			if (refused && !errors.Is(err, api.ErrInvalidRequest)) || (!refused && err != nil) {
				t.Errorf("%s %s: %v, want a refusal: %t", command, query, err, refused)
			}
		}
	}
}
