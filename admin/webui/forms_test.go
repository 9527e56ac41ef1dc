package webui

import (
	"context"
	"encoding/json"
	"errors"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
)

var hiddenInput = regexp.MustCompile(`type="hidden" name="(\w+)" value="([^"]*)"`)

// fill returns the hidden fields of the form on a page, and the given input.
func fill(page *httptest.ResponseRecorder, input string) url.Values {
	form, _ := url.ParseQuery(input)
	for _, m := range hiddenInput.FindAllStringSubmatch(page.Body.String(), -1) {
		form.Add(m[1], html.UnescapeString(m[2]))
	}
	return form
}

// submit posts a form.
func (v *visitor) submit(ctx context.Context, path string, form url.Values) *httptest.ResponseRecorder {
	path, _, _ = strings.Cut(path, "?")
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, path, strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.AddCookie(v.cookies[0])
	w := httptest.NewRecorder()
	v.Handler().ServeHTTP(w, r)
	return w
}

// expectPage checks the status of a response, and that it contains all of want.
func expectPage(t *testing.T, w *httptest.ResponseRecorder, status int, want ...string) {
	t.Helper()
	text := strings.ReplaceAll(w.Body.String(), "<wbr>", "")
	for _, one := range want {
		if w.Code != status || !strings.Contains(text, one) {
			t.Errorf("got %d, want %d and %q in:\n%s", w.Code, status, one, text)
		}
	}
}

var changingProcedure = regexp.MustCompile(`(Act|Bounce|Reroute|Resend|ResendAll|Dismiss|Order|Remove|Drain|Start|CredentialAdd|CredentialRevoke)$`)

// slowNode returns a visitor whose node takes a second for each change, and counts the changes.
func slowNode(t *testing.T, changes *atomic.Int64) *visitor {
	return answering(t, func(request string) any {
		procedure, _, _ := strings.Cut(request, " ")
		show := failedShow()
		switch {
		case strings.Contains(request, `"dry_run":true`):
			return api.Result{Matched: 1, Changed: 1, IDs: []mail.MessageID{storyID}}
		case procedure == "MessageSearch":
			return api.Search{Messages: one()}
		case procedure == "QueueShow":
			return show
		case procedure == string(api.ProcSuppressionList):
			return api.Suppressions{Suppressions: []api.AppSuppression{{Address: "max@y.example"}}}
		case procedure == string(api.ProcApplicationList):
			return api.ApplicationList{Applications: []api.ApplicationStatus{{Name: "shop"}}}
		case procedure == string(api.ProcCredentialList):
			return api.CredentialList{Credentials: []api.Credential{{ID: "k7w2mq5xj3ra", Application: "shop"}}}
		case !changingProcedure.MatchString(procedure):
			return api.Status{Nodes: []api.Node{{Name: "n1", Alive: true}}}
		}
		changes.Add(1)
		time.Sleep(time.Second)
		if strings.HasPrefix(procedure, "Credential") {
			return api.CredentialChange{ID: "k7w2mq5xj3ra", Application: "shop", Secret: "the-secret"}
		}
		return api.ChangedResult(1)
	})
}

// A browser abandons the first request of a double click. The second one, and a later repetition, get its result.
func TestEveryActionRunsOnce(t *testing.T) {
	for path, input := range map[string]string{
		"/act/retry?q=x": "", "/act/hold?q=x": "", "/act/release?q=x": "", "/act/remove?q=x": "", "/act/bounce?q=x": "", "/act/undo-reroute?q=x": "",
		"/act/reroute?q=x": "hosts=hop", "/retained/resend-dead-letters": "", "/retained/resend-failed?q=x": "", "/retained/dismiss": "",
		"/message/" + string(storyID) + "/resend": "recipients=a@y.example", "/site/y.example/reroute": "hosts=hop", "/site/y.example/suspend": "",
		"/of/login/bob/resume": "", "/app/shop/pause": "", "/app/shop/resume": "", "/app/shop/lift?address=max@y.example": "",
		"/app/shop/credentials/add": "for=1y", "/app/shop/credentials/k7w2mq5xj3ra/revoke": "",
		"/node/n1/stop": "", "/transcripts": "kind=login&name=bob&seconds=60",
	} {
		synctest.Test(t, func(t *testing.T) {
			var changes atomic.Int64
			v := slowNode(t, &changes)
			defer v.cache.shutdown()
			form := fill(v.open(path), "why=test&"+input)
			ctx, abandon := context.WithCancel(t.Context())
			var first *httptest.ResponseRecorder
			var clicking sync.WaitGroup
			clicking.Go(func() { first = v.submit(ctx, path, form) })
			synctest.Wait()
			abandon()
			second := v.submit(t.Context(), path, form)
			clicking.Wait()
			time.Sleep(time.Hour)
			for _, w := range []*httptest.ResponseRecorder{second, v.submit(t.Context(), path, form)} {
				if w.Code >= 400 || w.Code != first.Code || w.Header().Get("Location") != first.Header().Get("Location") {
					t.Errorf("%s: a repetition got %d %v %s, and the first request %d %v", path, w.Code, w.Header(), w.Body, first.Code, first.Header())
				}
			}
			form.Set("why", "edited")
			expectPage(t, v.submit(t.Context(), path, form), http.StatusConflict, "already been submitted")
			if changes.Load() != 1 {
				t.Errorf("%s: one form made %d changes", path, changes.Load())
			}
			if v.submit(t.Context(), path, fill(v.open(path), "why=test&"+input)); changes.Load() != 2 {
				t.Errorf("%s: two forms made %d changes", path, changes.Load())
			}
		})
	}
}

func TestSecretIsShownOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const path = "/app/shop/credentials/add"
		v := slowNode(t, new(atomic.Int64))
		form := fill(v.open(path), "")
		expectPage(t, v.submit(t.Context(), path, form), http.StatusOK, "k7w2mq5xj3ra", "the-secret")
		if again := v.submit(t.Context(), path, form).Body.String(); strings.Contains(again, "the-secret") || !strings.Contains(again, "k7w2mq5xj3ra") {
			t.Errorf("the repetition got %s, want the ID without the secret", again)
		}
	})
}

func TestFormRunsOnceAcrossNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const path = "/node/n1/stop"
		var changes atomic.Int64
		n1, n2 := slowNode(t, &changes), slowNode(t, &changes)
		n2.o.Node = "n2"
		n2.o.UpdateForm = func(_ context.Context, _ string, u FormUpdate) (FormState, error) { return n1.UpdateForm(u), nil }
		form := fill(n1.open(path), "")
		for _, node := range []*visitor{n2, n1, n2} {
			if w := node.submit(t.Context(), path, form); w.Code != http.StatusSeeOther {
				t.Errorf("%s responds with %d %s", node.o.Node, w.Code, w.Body)
			}
		}
		restarted := slowNode(t, &changes)
		expectPage(t, restarted.submit(t.Context(), path, form), http.StatusConflict, "this form is outdated")
		n2.o.UpdateForm = func(context.Context, string, FormUpdate) (FormState, error) { return FormState{}, errors.New("down") }
		returned := n2.submit(t.Context(), path, form)
		expectPage(t, returned, http.StatusConflict, "is not responding")
		if changes.Load() != 1 {
			t.Errorf("one form made %d changes", changes.Load())
		}
		if n2.submit(t.Context(), path, fill(returned, "")); changes.Load() != 2 {
			t.Error("the returned form does not work")
		}
	})
}

func TestButtonWithoutATokenIgnoresOnlyADoubleClick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var changes atomic.Int64
		v := slowNode(t, &changes)
		for _, pause := range []time.Duration{0, 300 * time.Millisecond, repeatWindow} {
			time.Sleep(pause)
			v.submit(t.Context(), "/act/retry", url.Values{"ids": {string(storyID)}})
		}
		if changes.Load() != 2 {
			t.Errorf("a double click and a later click made %d changes, want 2", changes.Load())
		}
	})
}

func TestEvictedFormIsNotGrantedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := server(t, nil)
		first := FormUpdate{Step: stepClaim, Key: "first", Issued: time.Now()}
		time.Sleep(time.Second)
		s.UpdateForm(first)
		for i := range maxSubmissions {
			s.UpdateForm(FormUpdate{Step: stepClaim, Key: strconv.Itoa(i), Issued: time.Now()})
		}
		if state := s.UpdateForm(first); !state.Expired || len(s.submissions.byKey) != maxSubmissions {
			t.Errorf("the claim = %+v with %d entries, want it forgotten", state, len(s.submissions.byKey))
		}
	})
}

func TestBlankReasonReturnsTheForm(t *testing.T) {
	for _, c := range []struct{ path, input, want string }{
		{"/act/reroute?q=x", "hosts=hop:26", `value="hop:26"`},
		{"/site/y.example/reroute", "hosts=hop:26&for=4h", `value="4h" selected`},
		{"/site/y.example/suspend", "for=1h", `value="1h" selected`},
		{"/message/" + string(storyID) + "/resend", "recipients=typed@y.example", ">typed@y.example</textarea>"},
		{"/retained/dismiss?q=x", "", `name="q" value="x"`},
	} {
		var changes atomic.Int64
		v := slowNode(t, &changes)
		expectPage(t, v.submit(t.Context(), c.path, fill(v.open(c.path), "why=++&"+c.input)), http.StatusBadRequest, "A reason is required", c.want)
		if v.cache.shutdown(); changes.Load() > 0 {
			t.Errorf("%s was applied without a reason", c.path)
		}
	}
}

func TestViewerOfAnApplicationGetsNoForm(t *testing.T) {
	_, send := sharedUI(t)
	for _, path := range []string{"/act/hold?id=" + string(storyID), "/message/" + string(storyID) + "/resend"} {
		expectPage(t, send("operator of another team", http.MethodGet, path), http.StatusForbidden, "requires the operator role")
	}
	expectPage(t, send("team operator", http.MethodGet, "/act/hold?id="+string(storyID)), http.StatusOK, "Hold 1 message?")
}

func TestResumeEndsOnlyExistingSuspensions(t *testing.T) {
	for _, subjects := range [][]string{{"domain"}, {"site"}, {"domain", "site"}} {
		var ended []string
		v := answering(t, func(request string) any {
			var q api.SuspendRequest
			if body, ok := strings.CutPrefix(request, string(api.ProcSiteSuspend)); ok && json.Unmarshal([]byte(body), &q) == nil {
				ended = append(ended, q.Subject)
			}
			return api.ChangedResult(1)
		})
		v.cache.shutdown()
		sites := &api.Sites{}
		for _, subject := range subjects {
			sites.Suspensions = append(sites.Suspensions, api.SiteSuspension{Subject: subject, Name: "y.example"})
		}
		v.o.Sites = func(context.Context, string) map[string]*api.Sites {
			return map[string]*api.Sites{"n1": sites, "n2": nil}
		}
		if v.submit(t.Context(), "/site/y.example/resume", nil); !slices.Equal(ended, subjects) {
			t.Errorf("Resume ended %q, want %q", ended, subjects)
		}
	}
}
