package admin

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/rejectlog"
	"quorumta/cluster/control"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/state"
)

// The requests that are sent to every procedure, which rejects those that do not fit. @ID stands for a message ID.
var (
	readRequests = []string{
		`{}`, `{"limit":1}`, `{"waits":true}`, `{"by":"domain"}`, `{"by":"sender"}`, `{"by":"login"}`, `{"by":"application"}`, `{"by":"application","limit":1}`,
		`{"query":"rival.example"}`, `{"query":"-to:shop.example"}`, `{"query":"application:rival"}`,
		`{"query":"is:held"}`, `{"query":"is:ended"}`, `{"words":"hold"}`,
		`{"app":"rival"}`, `{"domain":"rival.example"}`, `{"last":"hour"}`, `{"last":"15m"}`,
		`{"of":"application","name":"rival"}`, `{"of":"domain","name":"rival.example"}`,
		`{"since":"2020-01-01T00:00:00Z"}`, `{"recipient":"rival.example"}`, `{"refused":true}`, `{"applications":["rival"]}`,
		`{"name":"shop"}`, `{"name":"rival"}`, `{"addresses":["*@rival.example"]}`,
	}
	idRequests = []string{
		`{"id":"@ID"}`, `{"id":"@ID","routes":true}`, `{"id":"@ID","at":"2020-01-01T00:00:00Z"}`, `{"query":"@ID"}`, `{"words":"@ID"}`,
		`{"id":"@ID","act":"hold"}`, `{"id":"@ID","act":"release"}`,
		`{"id":"@ID","act":"release","recipients":["r1@rival.example"]}`, `{"id":"@ID","act":"retry"}`,
		`{"id":"@ID","act":"remove","dry_run":true}`, `{"id":"@ID","add":["new@shop.example"]}`, `{"id":"@ID","to":["new@shop.example"]}`,
		`{"id":"@ID","hosts":["mx.shop.example"]}`, `{"query":"@ID","act":"hold"}`, `{"id":"@ID","act":"remove"}`,
	}
	bulkRequests = []string{
		`{"all":true,"act":"remove","dry_run":true}`, `{"all":true,"act":"release"}`,
		`{"all":true,"act":"retry"}`, `{"app":"rival","act":"hold"}`, `{"all":true,"act":"hold"}`,
		`{"all":true,"hosts":["mx.shop.example"]}`, `{"all":true}`, `{"domain":"rival.example","act":"remove"}`, `{"all":true,"act":"remove"}`,
		`{"subject":"application","name":"shop"}`,
	}
)

// volatile matches the parts of a response that change by themselves: times, encrypted cursors, and queue samples.
var volatile = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+Z|sealed\.[\w-]+|"points":\[.*?\]`)

// respond sends a request to a procedure with the given permissions, and returns the status and the response.
func respond(t *testing.T, h http.Handler, p api.Permissions, method, request string) string {
	t.Helper()
	send := func(kind, body string) *httptest.ResponseRecorder {
		ctx := context.WithValue(t.Context(), callerKey{}, caller{"ann", p})
		r, w := httptest.NewRequestWithContext(ctx, http.MethodPost, "/v1/"+method, strings.NewReader(body)), httptest.NewRecorder()
		r.Header.Set("Content-Type", kind)
		h.ServeHTTP(w, r)
		return w
	}
	w := send("application/json", request)
	if w.Code == http.StatusUnsupportedMediaType { // a stream
		w = send("application/connect+json", string(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(request))))+request)
	}
	return fmt.Sprint(w.Code, " ", volatile.ReplaceAllString(w.Body.String(), "…"))
}

// addMail gives an application a queued, a held, a partly delivered and a removed message, a dead letter, a
// suppression and a rejection. They all contain its name. It returns when the statistics include them.
func (h *testNode) addMail(t *testing.T, application string) (ids []mail.MessageID) {
	t.Helper()
	domain := application + ".example"
	for range 4 {
		u, err := h.queue.Begin(t.Context(), nil, nil, func(mail.MessageID) []byte { return nil })
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(u, "Subject: "+application+"\r\n\r\nhello\r\n"); err != nil {
			t.Fatal(err)
		}
		id, err := u.Commit(intake.Submission{
			Envelope: mail.Envelope{
				From:       mail.Address{Local: "a", Domain: domain},
				Recipients: []mail.Recipient{{Address: mail.Address{Local: "r1", Domain: domain}}, {Address: mail.Address{Local: "r2", Domain: domain}}},
			},
			Client: event.Client{IP: "192.0.2.1"}, Subject: application, AssignedApplication: mail.NamedApplication(application),
		})
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, id)
	}
	ids = append(ids, h.addDeadLetter(t, application))
	h.deliver(t, ids[2])
	if err := h.queue.SetEntry(t.Context(), SuppressionKeyPrefix+application+"/*@"+domain, "{}", time.Time{}); err != nil {
		t.Fatal(err)
	}
	for i, action := range map[int]api.Action{1: api.ActionHold, 3: api.ActionRemove} {
		if _, err := h.client.Change(t.Context(), api.ProcQueueAction, api.ActionRequest{Action: action, ID: ids[i], Reason: application}); err != nil {
			t.Fatal(err)
		}
	}
	h.deps.Records.Rejections.Add(rejectlog.Rejection{Stage: "rcpt", App: application, From: "a@" + domain, To: []string{"r1@" + domain}, Reply: "550 no"})
	wait(t, func() bool {
		chart, err := h.client.Call(t.Context(), api.ProcChartShow, api.ChartRequest{Kind: "application", Name: application})
		records, auditErr := h.client.Call(t.Context(), api.ProcAuditList, api.AuditRequest{Query: application, Classes: []string{"mail"}})
		return err == nil && chart.Total.Messages == 5 && chart.Total.Failed == 2 && chart.Total.Delivered == 1 &&
			auditErr == nil && len(records.Records) == 2 && len(records.Missing) == 0
	})
	// A shard's newest events come on a page of their own, until the shard commits something later.
	for _, shard := range h.node.Shards() {
		now, n := time.Now(), 0
		wait(t, func() (later bool) {
			n++
			return h.queue.SetEntry(t.Context(), fmt.Sprint("later/", n), "", time.Time{}) == nil &&
				h.queue.View(shard, func(r state.Reader) { later = state.LastTimestamp(r).After(now) }) == nil && later
		})
	}
	return ids
}

// Every procedure gives a limited user the same responses before and after another application has sent mail, and
// the same for that application's IDs as for unused ones. No request changes that mail.
func TestLimitedUsersAreIsolated(t *testing.T) {
	h := openWithRecords(t)
	h.bounce = func(id mail.MessageID) error {
		return h.queue.ApplyAction(t.Context(), queue.ActionRemove, id, "ann", "bounced")
	}
	handler := h.server.authorize(h.server.Handler(), nil)
	var methods []string
	for _, p := range procedures {
		methods = append(methods, p.name)
	}
	slices.Sort(methods)
	viewer, operator := api.Permissions{View: []string{"shop"}}, api.Permissions{Operate: []string{"shop"}}
	operator.Allow(api.Privileges, operator.Operate)
	own := h.addMail(t, "shop")
	each := func(p api.Permissions, requests []string, id mail.MessageID) map[string]string {
		responses := map[string]string{}
		for _, method := range methods {
			for _, request := range requests {
				text := respond(t, handler, p, method, strings.ReplaceAll(request, "@ID", string(id)))
				responses[method+" "+request] = strings.ReplaceAll(text, string(id), "@ID")
				if strings.HasPrefix(text, "403 ") && strings.Contains(text, "permission denied for ann") {
					break // the procedure is closed, whatever the request
				}
			}
		}
		return responses
	}
	compare := func(what string, got, want map[string]string) {
		t.Helper()
		for request := range want {
			if got[request] != want[request] {
				t.Errorf("%s changes the response to %s\nfrom %s\nto %s", what, request, want[request], got[request])
			}
		}
	}
	before := each(viewer, readRequests, own[0])
	other := h.addMail(t, "rival")
	compare("another application's mail", each(viewer, readRequests, own[0]), before)

	histories := func(ids []mail.MessageID) (all []string) {
		for _, id := range ids {
			all = append(all, respond(t, handler, api.Permissions{Role: string(control.RoleViewer)}, "QueueShow", `{"id":"`+string(id)+`"}`))
		}
		return all
	}
	untouched, ownUntouched := histories(other), histories(own)
	for i, id := range other {
		unused := mail.NewMessageID(id.Time(), id.Shard(), [5]byte{1, byte(i)}) // a repeated one would find the user's own actions
		compare("the existence of an ID", each(operator, idRequests, id), each(operator, idRequests, unused))
	}
	mixed := api.Permissions{View: []string{"shop"}, Operate: []string{"billing"}}
	for _, p := range []api.Permissions{viewer, mixed} {
		each(p, slices.Concat(idRequests, bulkRequests), own[0])
	}
	if !slices.Equal(histories(own), ownUntouched) {
		t.Error("a viewer has changed mail")
	}
	secret, err := h.client.Call(t.Context(), api.ProcCredentialAdd, api.CredentialAddRequest{Application: "shop"})
	if err != nil {
		t.Fatal(err)
	}
	for _, responses := range []map[string]string{
		each(operator, []string{`{"application":"shop"}`, `{"application":"rival"}`, `{"id":"` + secret.ID + `"}`}, own[0]),
		each(operator, idRequests, own[0]), each(operator, []string{`{"id":"@ID"}`}, own[1]),
		// Dropping its last recipient completes the message, which can then be resent.
		each(operator, []string{`{"id":"@ID","drop":["r2@shop.example"]}`, `{"id":"@ID","to":["more@shop.example"]}`}, own[2]),
		each(operator, bulkRequests, own[0]),
		each(operator, []string{`{"all":true,"act":"remove","why":"resent copies"}`}, own[0]),
	} {
		for request, text := range responses {
			// The audit log quotes the user's own request, unless its rate limit has dropped that record.
			text = strings.ReplaceAll(text, `"by":"ann","what":"queue release","how":"recipients r1@rival.example"`, "")
			if (strings.Contains(text, "rival") && !strings.Contains(request, "rival")) ||
				slices.ContainsFunc(other, func(id mail.MessageID) bool { return strings.Contains(text, string(id)) }) {
				t.Errorf("the response to %s names another application's mail: %s", request, text)
			}
			before[request+" as an operator"] = text
		}
	}
	if got := histories(other); !slices.Equal(got, untouched) {
		t.Errorf("another application's mail has changed from %s\nto %s", untouched, got)
	}
	if left, err := h.client.Call(t.Context(), api.ProcQueueCount, api.CountRequest{}); err != nil || left.Total != 3 {
		t.Errorf("Count() = %+v, %v, want only the 3 queued messages of the other application", left, err)
	}
	checkExercised(t, methods, before)
}

// checkExercised fails unless each procedure that is open to limited users has got past its request's validation
// and has had something to report. The requests must therefore be extended when a procedure is opened.
func checkExercised(t *testing.T, methods []string, responses map[string]string) {
	t.Helper()
	evidence := regexp.MustCompile(`(?s)^200 .*(shop|"id":"|"(total|messages|changed)":[1-9])`)
	for _, method := range methods {
		isOpen := procedureAt(method).limitedHandler != nil
		exercised := false
		for request, text := range responses {
			exercised = exercised || strings.HasPrefix(request, method+" ") && evidence.MatchString(text)
		}
		if exercised != isOpen {
			t.Errorf("%s is open to limited users: %t, but has answered a request about their mail: %t", method, isOpen, exercised)
		}
	}
}

func TestLimitedToken(t *testing.T) {
	h := open(t)
	address, ca := serveTLS(t, h, &lines{})
	admin := api.DialTLS(address, &tls.Config{RootCAs: ca.Pool(), Certificates: []tls.Certificate{loopbackCert(t, ca, "admin")}})
	defer admin.Close()
	wait(t, func() bool {
		_, err := admin.Call(t.Context(), api.ProcQueueCount, api.CountRequest{})
		return err == nil
	})
	for _, q := range []api.AccessRequest{
		{Role: "viewer", Applications: []string{}}, {Role: "viewer", Applications: []string{""}}, {Role: "admin", Applications: []string{"shop"}},
	} {
		if q.Name = "ann"; errOf(admin.Call(t.Context(), api.ProcAccessGrant, q)) == nil {
			t.Errorf("Grant(%+v) succeeded, want an error", q)
		}
	}
	a, err := admin.Call(t.Context(), api.ProcAccessGrant, api.AccessRequest{Name: "ann", Role: "viewer", Applications: []string{"Shop", "client:192.0.2.1"}})
	if err != nil {
		t.Fatal(err)
	}
	wait(t, h.node.HasTokens)
	if list, err := admin.Call(t.Context(), api.ProcAccessList, struct{}{}); err != nil || len(list.Access) != 1 ||
		list.Access[0].Role != "look" || !slices.Equal(list.Access[0].Applications, []string{"client:192.0.2.1", "shop"}) {
		t.Errorf("AccessList() = %+v, %v, want one viewer with both applications", list, err)
	}
	ann := api.DialTLS(address, &tls.Config{RootCAs: ca.Pool()})
	ann.SetBearerToken(a.Token)
	defer ann.Close()
	if _, err := ann.Call(t.Context(), api.ProcQueueShow, api.ShowRequest{ID: h.submit(t, "to.example")}); err != nil {
		t.Errorf("Show(own message) = %v", err)
	}
	if _, err := ann.Call(t.Context(), api.ProcClusterStatus, struct{}{}); err == nil || !strings.Contains(err.Error(), "for all applications") {
		t.Errorf("Status() = %v, want permission denied", err)
	}
}

// errOf returns the error of a call with two results.
func errOf[T any](_ T, err error) error { return err }

func TestSealedCursors(t *testing.T) {
	id := string(mail.NewMessageID(time.Now(), 1, [5]byte{1}))
	s := &messageReader{}
	sealed := s.cursors.seal(id)
	if plain, err := s.cursors.unseal(sealed); plain != id || err != nil || strings.Contains(sealed, id) {
		t.Errorf("%s is sealed as %s, which opens as %s, %v", id, sealed, plain, err)
	}
	if _, err := s.cursors.unseal(sealed + "AAAA"); err == nil {
		t.Error("an altered cursor was accepted")
	}
}
