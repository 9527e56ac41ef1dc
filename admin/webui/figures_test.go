package webui

import (
	"net/http"
	"testing"
)

func TestTeamsSeeOnlyTheirOwnFigures(t *testing.T) {
	_, request := sharedUI(t)
	for _, path := range []string{"/charts?of=application&name=", "/report?application=", "/report.csv?application="} {
		for _, x := range []struct {
			user, application string
			want              int
		}{{"team viewer", "shop", http.StatusOK}, {"team viewer", "billing", http.StatusForbidden}, {"viewer", "billing", http.StatusOK}} {
			if got := request(x.user, http.MethodGet, path+x.application).Code; got != x.want {
				t.Errorf("%s gets the status %d for %s%s, want %d", x.user, got, path, x.application, x.want)
			}
		}
	}
}
