package webui

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/admin/webui/auth"
	"quorumta/mail"
)

const storyID mail.MessageID = "06h9agcppr01frnsjry9"

// answering returns a visitor whose node answers each request, given as its procedure and body, with a value.
func answering(t *testing.T, answer func(request string) any) *visitor {
	return visiting(t, auth.RoleAdmin, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(answer(strings.TrimPrefix(r.URL.Path, "/v1/") + " " + string(body)))
	}, nil)
}

func TestBulkRemovalWarnsAndKeepsItsRecipientFilter(t *testing.T) {
	v := answering(t, func(request string) any {
		if strings.HasPrefix(request, "QueueAct") && strings.Contains(request, `"matching":"to:gone.example"`) {
			done := api.ChangedResult(1)
			done.AddPartial(storyID, []string{"a@gone.example"})
			return done
		}
		return api.Search{Messages: []api.Found{{ID: storyID, State: "sending", Queued: true, Recipients: 2}}}
	})
	page := v.open("/act/remove?q=to:gone.example").Body.String()
	for _, want := range []string{"1 message, which may still arrive", `name="matching" value="to:gone.example"`} {
		if !strings.Contains(page, want) {
			t.Errorf("the confirmation lacks %q:\n%s", want, page)
		}
	}
	form := url.Values{"ids": {string(storyID) + " 06h9agcppr01frnsjry8"}, "why": {"gone"}, "matching": {"to:gone.example"}}
	r, w := httptest.NewRequest(http.MethodPost, "/act/remove", strings.NewReader(form.Encode())), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.AddCookie(v.cookies[0])
	v.Handler().ServeHTTP(w, r)
	v.bulkJobs.running.Wait()
	if page := v.open(w.Header().Get("Location")).Body.String(); !strings.Contains(page, "only a@gone.example") {
		t.Errorf("the result does not name the recipient:\n%s", page)
	}
}

// failedShow returns a retained message whose only recipient does not exist.
func failedShow() *api.ShowResponse {
	const to = "gone-ana@bank.example"
	recipients := []api.RecipientState{{Address: to, State: "failed", Reply: "550 5.1.1 No such user"}}
	return &api.ShowResponse{RetainedUntil: &api.Time{}, Recipients: recipients, History: []api.Event{
		{Event: "accepted", ID: storyID, Acceptance: &api.Acceptance{From: "tom@shop.example", To: []string{to}}},
		{Event: "failed", ID: storyID, Recipient: to, AttemptDetails: &api.AttemptDetails{Reply: "550 5.1.1 No such user"}},
	}}
}

func TestOnlyDeliveredAddressesAreSuggested(t *testing.T) {
	v := answering(t, func(request string) any {
		switch {
		case strings.HasPrefix(request, "QueueShow"):
			return failedShow()
		case strings.Contains(request, "gone-anna@"):
			return api.Search{}
		}
		return api.Search{Messages: []api.Found{{To: []string{"gone-anna@bank.example", "gone-ann@bank.example"}}}}
	})
	if page := v.open("/message/" + string(storyID)).Body.String(); !strings.Contains(page, "gone-ann@") || strings.Contains(page, "gone-anna@") {
		t.Errorf("want only the delivered address suggested:\n%s", page)
	}
}

func TestReplyCodesAppearOnlyInDetails(t *testing.T) {
	page := answering(t, func(string) any { return failedShow() }).open("/message/" + string(storyID)).Body.String()
	visible := regexp.MustCompile(`(?s)<details.*?</details>`).ReplaceAllString(page, "")
	if strings.Contains(visible, "5.1.1") || !strings.Contains(visible, "No such user") || !strings.Contains(page, "<q><bdi>550 5.1.1 No such user") {
		t.Errorf("want the reply's words in the history, and its codes only in the details:\n%s", page)
	}
}

func TestResendFormShowsEarlierResends(t *testing.T) {
	show := failedShow()
	show.Recipients[0].Resent = api.ResentDelivered
	show.Resends = []api.Resend{
		{ID: storyID, By: "lena", Recipients: []api.ResentRecipient{{Address: show.Recipients[0].Address, Outcome: api.ResentDelivered}}},
	}
	page := answering(t, func(string) any { return show }).open("/message/" + string(storyID) + "/resend").Body.String()
	for _, want := range []string{"has already been resent", "delivered to gone-ana@bank.example", "required></textarea>"} {
		if !strings.Contains(page, want) {
			t.Errorf("the form lacks %q:\n%s", want, page)
		}
	}
}
