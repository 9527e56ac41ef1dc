package webui

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"quorumta/admin/api"
	"quorumta/admin/webui/auth"
)

// recorded is a Recorder that keeps a line for each record.
type recorded []string

func (r *recorded) RecordDenial(_ context.Context, user, command, target, role string) {
	*r = append(*r, strings.Join([]string{user, command, target, role}, "|"))
}

func (r *recorded) RecordRead(_ context.Context, user, command, query string) {
	*r = append(*r, strings.Join([]string{user, command, query}, "|"))
}

func (r *recorded) RecordFailedLogin(client, name, _ string) { *r = append(*r, client+"|"+name) }

func (*recorded) BatchRecords(ctx context.Context) (context.Context, func()) { return ctx, func() {} }

func TestDeniedActionsAndFailedLoginsAreRecorded(t *testing.T) {
	v, got := visiting(t, auth.RoleViewer, func(http.ResponseWriter, *http.Request) {}, nil), recorded{}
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
	want := recorded{"lena|queue remove||operator", "lena|site suspend|x.example|operator", "lena|cluster config confirm||admin", "192.0.2.1|(unknown user)"}
	if !slices.Equal(got, want) {
		t.Errorf("records = %q, want %q", got, want)
	}
}

func TestFailedLoginFromUnknownAddress(t *testing.T) {
	v, got := visiting(t, auth.RoleViewer, func(http.ResponseWriter, *http.Request) {}, nil), recorded{}
	defer v.cache.shutdown()
	v.o.Records = &got
	r := httptest.NewRequest(http.MethodPost, "/login", strings.NewReader("name=ann&password=outdated"))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.RemoteAddr = "127.0.0.1:4000"
	v.Handler().ServeHTTP(httptest.NewRecorder(), r)
	if want := (recorded{"unknown|(unknown user)"}); !slices.Equal(got, want) {
		t.Errorf("records = %q, want %q", got, want)
	}
}

// An export, and a page that the cache may serve, are recorded under the user who sees them.
func TestExportsAndCachedReadsAreRecorded(t *testing.T) {
	v, got := visiting(t, auth.RoleViewer, func(http.ResponseWriter, *http.Request) {}, nil), recorded{}
	defer v.cache.shutdown()
	v.o.Records = &got
	for _, path := range []string{"/messages.csv?q=ann", "/senders"} {
		r := httptest.NewRequest(http.MethodGet, path, nil)
		for _, c := range v.cookies {
			r.AddCookie(c)
		}
		v.Handler().ServeHTTP(httptest.NewRecorder(), r)
	}
	if want := (recorded{"lena|export CSV|ann", "lena|top|"}); !slices.Equal(got, want) {
		t.Errorf("records = %q, want %q", got, want)
	}
}

// The audit log has the searches of the user, and not those with which a page is built.
func TestOnlyTheUsersSearchesAreAudited(t *testing.T) {
	var mu sync.Mutex // guards audited
	var audited []string
	node := func(w http.ResponseWriter, r *http.Request) {
		var q api.SearchRequest
		if json.NewDecoder(r.Body).Decode(&q) == nil && q.Query != "" && !api.IsUnaudited(r.Context()) {
			mu.Lock()
			defer mu.Unlock()
			audited = append(audited, q.Query)
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte(`{}`))
	}
	v, got := visiting(t, auth.RoleOperator, node, nil), recorded{}
	v.o.Records = &got
	for _, path := range []string{"/", "/site/x.example", "/site/x.example/suspend", "/messages?q=to:ann@x.example"} {
		v.open(path)
	}
	v.cache.shutdown()
	if want := (recorded{"lena|view destination|x.example"}); !slices.Equal(got, want) {
		t.Errorf("records = %q, want %q", got, want)
	}
	if want := []string{"to:ann@x.example"}; !slices.Equal(slices.Compact(audited), want) {
		t.Errorf("audited searches = %q, want %q", audited, want)
	}
}
