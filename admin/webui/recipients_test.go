package webui

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
)

// Edit and Resend accept typed addresses only from users who may send the message to new ones.
func TestFormsOfferOnlyPermittedRecipients(t *testing.T) {
	both := []string{api.PrivilegeNewRecipients, api.PrivilegeReleaseQuarantine}
	for _, x := range []struct {
		privileges           []string
		quarantined, mayType bool
	}{{nil, false, false}, {both[:1], false, true}, {both[:1], true, false}, {both, true, true}} {
		user := api.Permissions{Operate: []string{"shop"}}
		user.Allow(x.privileges, user.Operate)
		s, send := sharedUIFor(t, map[string]api.Permissions{"max": user})
		forms := map[string]*api.ShowResponse{"/act/edit?id=" + string(storyID): queuedShow(), "/message/" + string(storyID) + "/resend": failedShow()}
		for path, show := range forms {
			show.History[0].Acceptance.Owner = "shop"
			s.o.ClientFor = func(string, api.Permissions) *api.Client {
				return api.NewInProcessClient(refusingAPI(show, x.quarantined && !slices.Equal(x.privileges, both)))
			}
			page := send("max", http.MethodGet, path).Body.String()
			if strings.Contains(page, "<textarea") != x.mayType || strings.Contains(page, `type="checkbox" name="recipients" value="gone-ana@`) == x.mayType {
				t.Errorf("%+v: %s is:\n%s", x, path, page)
			}
		}
	}
}

// queuedShow returns the message of failedShow before its recipient has failed.
func queuedShow() *api.ShowResponse {
	accepted := failedShow().History[:1]
	to := api.Recipient{Address: accepted[0].Acceptance.To[0], State: "pending"}
	return &api.ShowResponse{History: accepted, Message: &api.Message{ID: storyID, Recipients: []api.Recipient{to}}}
}

// refusingAPI returns an admin API with one message, which optionally denies requests for new recipients.
func refusingAPI(show *api.ShowResponse, denies bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", "application/json")
		switch {
		case denies && strings.Contains(string(body), probeAddress):
			w.WriteHeader(http.StatusForbidden)
			_, _ = w.Write([]byte(`{"code":"permission_denied","message":"quarantined"}`))
		case strings.HasSuffix(r.URL.Path, string(api.ProcQueueShow)):
			_ = json.NewEncoder(w).Encode(show)
		default:
			_, _ = w.Write([]byte("{}"))
		}
	}
}
