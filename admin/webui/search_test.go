package webui

import (
	"cmp"
	"encoding/json"
	"fmt"
	"html"
	"math/rand/v2"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
)

// searchedNode is a fake admin API that pages through its messages and records, which are newest first.
type searchedNode struct {
	exact, partial []api.Found
	records        api.Rejections
	// sealed makes the cursors of messages opaque, and shortPages limits their pages as a slow search does.
	sealed     bool
	shortPages int
	// only, if set, is the only query that finds anything.
	only string
}

// ServeHTTP implements http.Handler.
func (n *searchedNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	var q api.SearchRequest
	_ = json.NewDecoder(r.Body).Decode(&q)
	switch {
	case n.only != "" && q.Query != n.only:
		_, _ = w.Write([]byte("{}"))
	case path.Base(r.URL.Path) == string(api.ProcRejectionSearch):
		_ = json.NewEncoder(w).Encode(n.findRecords(q))
	default:
		_ = json.NewEncoder(w).Encode(n.findMessages(q))
	}
}

// findMessages returns a page of messages.
func (n *searchedNode) findMessages(q api.SearchRequest) (found api.Search) {
	all := n.partial
	limit := q.Limit
	if !q.Partial {
		all = n.exact
		limit = cmp.Or(n.shortPages, limit)
	}
	cursor := mail.MessageID(strings.TrimPrefix(q.Cursor, "sealed."))
	found.Messages = slices.DeleteFunc(slices.Clone(all), func(m api.Found) bool { return cursor != "" && m.ID >= cursor })
	if len(found.Messages) > limit {
		found.Messages = found.Messages[:limit]
		found.Cursor = string(found.Messages[limit-1].ID)
	}
	if n.sealed && found.Cursor != "" {
		found.Cursor = "sealed." + found.Cursor
	}
	return found
}

// findRecords returns a page of rejections, and of discards if it is the first or the query asks for them.
func (n *searchedNode) findRecords(q api.SearchRequest) (found api.Rejections) {
	before, _ := strconv.ParseInt(q.Cursor, 10, 64)
	page := func(all []api.Rejection) ([]api.Rejection, bool) {
		older := slices.DeleteFunc(slices.Clone(all), func(r api.Rejection) bool { return before > 0 && r.At.UnixMicro() >= before })
		return older[:min(len(older), q.Limit)], len(older) > q.Limit
	}
	onlyDiscards := strings.Contains(q.Query, "is:discarded")
	if q.Cursor == "" || onlyDiscards {
		found.Discards, found.MoreDiscards = page(n.records.Discards)
	}
	if !onlyDiscards {
		var more bool
		found.Rejections, more = page(n.records.Rejections)
		if more {
			found.Cursor = strconv.FormatInt(found.Rejections[q.Limit-1].At.UnixMicro(), 10)
		}
	}
	return found
}

// addResults adds count results, each from the source that pick returns for it. They are numbered by their senders,
// starting with the newest.
func (n *searchedNode) addResults(count int, pick func() int) {
	newest := time.Now().Truncate(time.Millisecond)
	for i := range count {
		at := api.Time{Time: newest.Add(-time.Duration(i) * time.Millisecond)}
		from := fmt.Sprintf("s%d@x.example", i)
		m := api.Found{ID: mail.NewMessageID(at.Time, uint16(i%3), [5]byte{1}), At: at, State: "deferred", From: from}
		record := api.Rejection{At: at, Count: 1, From: from, Reply: "550 No"}
		switch pick() {
		case 0:
			n.exact = append(n.exact, m)
		case 1:
			n.partial = append(n.partial, m)
		case 2:
			n.records.Rejections = append(n.records.Rejections, record)
		default:
			record.Discarded = true
			n.records.Discards = append(n.records.Discards, record)
		}
	}
}

// page returns the text of a page.
func (n *searchedNode) page(t *testing.T, path string) string {
	s := server(t, nil)
	s.o.ClientFor = func(string, api.Permissions) *api.Client { return api.NewInProcessClient(n) }
	return html.UnescapeString(getAsAdmin(s, path).Body.String())
}

// olderLink matches the link to the next page of results.
var olderLink = regexp.MustCompile(`href="([^"]*)">Show older`)

func TestEveryPageOfASearchShowsTheTotal(t *testing.T) {
	n := new(searchedNode)
	n.addResults(250, func() int { return 0 })
	path := "/messages?q=from:a@x.example"
	for _, shown := range []string{"1 to 100", "101 to 200", "201 to 250"} {
		page := n.page(t, path)
		if !strings.Contains(page, "<h1>250 messages from") || !strings.Contains(page, "This page shows messages "+shown+".") {
			t.Fatalf("%s does not show %s of 250 messages:\n%s", path, shown, page)
		}
		if link := olderLink.FindStringSubmatch(page); link != nil {
			path = link[1]
		}
	}
	n = new(searchedNode)
	n.addResults(maxCounted+2*countStep, func() int { return 0 })
	synctest.Test(t, func(t *testing.T) { // the count also has a time limit
		if page := n.page(t, "/messages?q=x"); !strings.Contains(page, "<h1>At least 10,100 messages") {
			t.Errorf("an incomplete count is not marked:\n%s", page)
		}
	})
}

// However the sources interleave, the pages list each result once, newest first.
func TestPagesMergeAllSourcesInTimeOrder(t *testing.T) {
	const count = 450
	rowSender := regexp.MustCompile(`<bdi>s(\d+)@x.example`)
	for name, x := range map[string]struct {
		node    searchedNode
		sources []int
	}{
		"even":                {sources: []int{0, 1, 2, 3}},
		"flood of rejections": {sources: []int{0, 2, 2, 2, 2, 2, 2, 2, 2, 3}},
		"only discards":       {sources: []int{3}},
		"mostly partial":      {sources: []int{1, 1, 1, 1, 1, 0}},
		"slow search":         {searchedNode{shortPages: 30}, []int{0, 0, 2, 3}},
		"encrypted cursors":   {searchedNode{shortPages: 30, sealed: true}, []int{0, 0, 1, 2}},
	} {
		random := rand.New(rand.NewPCG(1, 2))
		x.node.addResults(count, func() int { return x.sources[random.IntN(len(x.sources))] })
		listed := 0
		for link := []string{"", "/messages?q=x"}; link != nil; {
			page := x.node.page(t, link[1])
			rows := rowSender.FindAllStringSubmatch(page, -1)
			if len(rows) == 0 || len(rows) > searchPageSize {
				t.Fatalf("%s: %s has %d rows", name, link[1], len(rows))
			}
			for _, row := range rows {
				if row[1] != strconv.Itoa(listed) {
					t.Fatalf("%s: %s lists result %s, want %d", name, link[1], row[1], listed)
				}
				listed++
			}
			link = olderLink.FindStringSubmatch(page)
		}
		if listed != count {
			t.Errorf("%s: the pages list %d of %d results", name, listed, count)
		}
	}
}

// A spoken time finds mail at once, unless the words themselves do.
func TestSpokenTimesAreSearched(t *testing.T) {
	for _, x := range []struct{ typed, finding, want string }{
		{"12pm", "12:00", "1 message around 12:00"}, {"around 12:00", "12:00", "1 message around 12:00"},
		{"ann this morning", "ann today 0:00..12:00", "was read as a time"}, {"good morning", "good morning", "Did you mean"},
	} {
		page := (&searchedNode{exact: one(), only: x.finding}).page(t, "/messages?q="+url.QueryEscape(x.typed))
		if !strings.Contains(page, x.want) || !strings.Contains(page, "b@y.example") {
			t.Errorf("%s does not find the message with %q:\n%s", x.typed, x.want, page)
		}
	}
}

func TestRejectionsAndDiscardsCanBeOpenedAndSummarized(t *testing.T) {
	record := api.Rejection{
		Cursor: "7", Node: "n2", At: api.Time{Time: time.UnixMicro(6)}, Count: 1, Stage: "rcpt",
		From: "shop@corp.example", To: []string{"anna@old.example"}, Rule: "secret-rule",
	}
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
