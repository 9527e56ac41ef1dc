package webui

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"quorumta/internal/admin/audit"
	"quorumta/internal/admin/webui/access"
)

// recorded is a Recorder that keeps a line for each record.
type recorded []string

func (r *recorded) Audit(_ context.Context, a audit.Act) {
	*r = append(*r, strings.Join(slices.Concat([]string{a.By, a.What}, a.Touched, []string{a.Error}), "|"))
}

func (r *recorded) RecordFailedLogin(client, name, _ string) { *r = append(*r, client+"|"+name) }

func TestDeniedActionsAndFailedLoginsAreRecorded(t *testing.T) {
	v, got := visiting(t, access.Look, func(http.ResponseWriter, *http.Request) {}, nil), recorded{}
	defer v.cache.shutdown()
	v.o.Records = &got
	for _, path := range []string{"/act/remove", "/site/x.example/suspend", "/config/confirm", "/login"} {
		r := httptest.NewRequest(http.MethodPost, path, strings.NewReader("name=ann&password=outdated"))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		for _, c := range v.cookies {
			r.AddCookie(c)
		}
		v.Handler().ServeHTTP(httptest.NewRecorder(), r)
	}
	const denied = "|permission denied: this action requires the "
	want := recorded{
		"lena|queue remove" + denied + "operator role", "lena|site suspend|x.example" + denied + "operator role",
		"lena|cluster config confirm" + denied + "admin role", "192.0.2.1|ann",
	}
	if !slices.Equal(got, want) {
		t.Errorf("records = %q, want %q", got, want)
	}
}
