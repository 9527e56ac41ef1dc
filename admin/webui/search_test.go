package webui

import (
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
)

// searchedNode is a fake admin API with a number of matching messages, and with rejections.
type searchedNode struct {
	messages int
	records  api.Rejections
}

// ServeHTTP implements http.Handler.
func (n *searchedNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	var q api.SearchRequest
	_ = json.NewDecoder(r.Body).Decode(&q)
	if strings.Contains(strings.ToLower(r.URL.Path), "refusal") {
		_ = json.NewEncoder(w).Encode(n.records)
		return
	}
	var found api.Search
	at, _ := strconv.Atoi(q.Cursor)
	for ; !q.Partial && at < n.messages && len(found.Messages) < q.Limit; at++ {
		found.Messages = append(found.Messages, one()...)
	}
	if !q.Partial && at < n.messages {
		found.Cursor = strconv.Itoa(at)
	}
	_ = json.NewEncoder(w).Encode(found)
}

// page returns the text of a page.
func (n *searchedNode) page(t *testing.T, path string) string {
	s := server(t, nil)
	s.o.ClientFor = func(string, api.Permissions) *api.Client { return api.NewInProcessClient(n) }
	return html.UnescapeString(getAsAdmin(s, path).Body.String())
}

func TestEveryPageOfASearchShowsTheTotal(t *testing.T) {
	n := &searchedNode{messages: 250}
	older := regexp.MustCompile(`href="([^"]*cursor=[^"]*)"`)
	path := "/messages?q=from:a@x.example"
	for _, shown := range []string{"1 to 100", "101 to 200", "201 to 250"} {
		page := n.page(t, path)
		if !strings.Contains(page, "<h1>250 messages from") || !strings.Contains(page, "This page shows "+shown+".") {
			t.Fatalf("%s does not show %s of 250 messages:\n%s", path, shown, page)
		}
		if link := older.FindStringSubmatch(page); link != nil {
			path = link[1]
		}
	}
	n.messages = 2 * maxCounted
	if page := n.page(t, "/messages?q=x"); !strings.Contains(page, "<h1>At least 10,100 messages") {
		t.Errorf("an incomplete count is not marked:\n%s", page)
	}
}

func TestRejectionsAndDiscardsCanBeOpenedAndSummarized(t *testing.T) {
	record := api.Rejection{Cursor: "7", Node: "n2", At: api.Time{Time: time.Now()}, Count: 1, Stage: "rcpt", From: "shop@corp.example", To: []string{"anna@old.example"}, Rule: "secret-rule"}
	rejection, discard := record, record
	rejection.Reply = "550 5.1.1 Moved away"
	discard.Discarded = true
	for want, records := range map[string]api.Rejections{
		"anna@old.example: not delivered, we rejected it. We replied: “550 5.1.1 Moved away”.": {Rejections: []api.Rejection{rejection}},
		"anna@old.example: not delivered, our mail policy discarded it.":                       {Discards: []api.Rejection{discard}},
	} {
		n := &searchedNode{records: records}
		link := regexp.MustCompile(`href="(/record/[^"]*)"`).FindStringSubmatch(n.page(t, "/messages?q=anna"))
		if link == nil {
			t.Fatalf("the results have no link to %+v", records)
		}
		page := n.page(t, link[1])
		_, summary, _ := strings.Cut(page, "<textarea")
		summary, _, _ = strings.Cut(summary, "</textarea>")
		if !strings.Contains(summary, want) || strings.Contains(summary, record.Rule) || !strings.Contains(page, record.Rule) {
			t.Errorf("%s lacks the summary %q, or does not name the rule outside it only:\n%s", link[1], want, page)
		}
		if page := n.page(t, link[1]+"1"); !strings.Contains(page, "Record not found") {
			t.Errorf("another record was found:\n%s", page)
		}
	}
}

func TestPastedTextBecomesAQuery(t *testing.T) {
	for _, x := range []struct{ field, text, want string }{
		{"to", "Anna Berg <anna.berg@x.example>", "to:anna.berg@x.example"}, {"from", `"Berg, Anna" <anna@x.example>;`, "from:anna@x.example"},
		{"q", "Anna Berg-Lind <anna@x.example>", "anna@x.example"}, {"q", `Re: AW: Offer "A", part 2`, `subject:"Offer A , part 2"`},
		{"q", "<1@x.example>", ""}, {"q", "is:failed <1@x.example>", ""}, {"q", "a -b <1@x.example>", ""}, {"q", "reply:full", ""},
	} {
		want := ""
		if x.want != "" {
			want = "/messages?q=" + x.want
		}
		w := opened(t, fmt.Sprintf("/messages?%s=%s", x.field, url.QueryEscape(x.text)), &api.Search{})
		got, _ := url.QueryUnescape(w.Header().Get("Location"))
		if got != want {
			t.Errorf("%s in the field %s leads to %q, want %q", x.text, x.field, got, want)
		}
	}
}

func TestNoSearchTermIsHidden(t *testing.T) {
	page := opened(t, "/messages?q=anna+to:bob", &api.Search{}).Body.String()
	if !strings.Contains(page, `<input id="terms" name="q" value="anna"`) {
		t.Errorf("the form does not show the term anna:\n%s", page)
	}
}
