package webui

import (
	"net/http"
	"strings"
	"testing"

	"quorumta/admin/api"
)

// An application's page has the button for an action, and the action has a form, only if it can succeed.
func TestApplicationFormsAreOfferedOnlyIfTheyCanSucceed(t *testing.T) {
	none := []api.SiteSuspension{}
	byAnother := []api.SiteSuspension{{By: "somebody", Owner: "somebody"}}
	for name, x := range map[string]struct {
		suspensions []api.SiteSuspension
		singlePause bool
		cannotAdd   string
		refused     string
	}{
		"active":                   {none, false, "", "/resume"},
		"suspended":                {byAnother, false, "", ""},
		"suspended before upgrade": {byAnother, true, "", "/pause"},
		"paused before upgrade":    {[]api.SiteSuspension{{By: "lena", Owner: "lena", Pause: true}}, true, "", ""},
		"too many credentials":     {byAnother, false, "revoke one first", "/credentials/add"},
	} {
		credentials := &api.CredentialList{CannotAdd: x.cannotAdd}
		details := &api.ApplicationDetails{SinglePause: x.singlePause, Credentials: credentials}
		v := answering(t, func(request string) any {
			switch procedure, _, _ := strings.Cut(request, " "); procedure {
			case string(api.ProcApplicationList):
				return api.ApplicationList{Applications: []api.ApplicationStatus{{Name: "shop", Suspensions: x.suspensions, ApplicationDetails: details}}}
			case string(api.ProcCredentialList):
				return credentials
			}
			return struct{}{}
		})
		page := v.open("/app/shop").Body.String()
		for _, action := range []string{"/pause", "/resume", "/credentials/add"} {
			want := action != x.refused
			hasButton := strings.Contains(page, `href="/app/shop`+action+`"`)
			if status := v.open("/app/shop" + action).Code; hasButton != want || (status == http.StatusOK) != want {
				t.Errorf("%s: %s has a button: %t, and its form the status %d; want it offered: %t", name, action, hasButton, status, want)
			}
		}
	}
}

// The page that follows a pause names no command for what its next page has a button for.
func TestRemainingPauseIsReportedWithoutCommand(t *testing.T) {
	const remains = "the application shop remains paused by lena"
	v := answering(t, func(string) any {
		return api.Result{Changed: 1, Warnings: []string{remains + api.ResumeCommandPrefix + `shop --by "lena"`}}
	})
	page := v.submit(t.Context(), "/app/shop/pause", fill(v.open("/app/shop/pause"), "why=test")).Body.String()
	if !strings.Contains(page, "remains paused by lena") || strings.Contains(page, "app resume") {
		t.Errorf("the page lacks the warning, or names a command:\n%s", page)
	}
}
