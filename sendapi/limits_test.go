package sendapi

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"html"
	"math/rand/v2"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/queue/event"
)

// Rejecting a batch allocates no more than a small multiple of its size, however much it asks for.
func TestLimitsApplyBeforeWork(t *testing.T) {
	var recipients []string
	for i := range maxObjects {
		recipients = append(recipients, fmt.Sprintf(`{"to":"u%d@x.example","values":{"a":"%s"}}`, i, strings.Repeat("&", 100)))
	}
	all := `"recipients":[` + strings.Join(recipients, ",") + `]`
	many := func(text string, n int) string { return strings.Repeat(text+",", n-1) + text }
	for want, fields := range map[string]string{
		"recipients: too many entries":        `"recipients":[` + many("{}", 1e6) + `]`,
		"attachments: too many entries":       `"ATTACH\u006dENTS":[` + many("{}", 1e6) + `]`,
		"reply_to: too many entries":          `"reply_to":[` + many(`""`, 1e6) + `]`,
		"more than 250000 values":             many(`"attachments":[`+many("{}", 1000)+`]`, 1000),
		"more than 10000 placeholders":        all + `,"text":"` + strings.Repeat("{{a}}", 1e6) + `"`,
		"messages total more than 1073741824": all + `,"html":"` + strings.Repeat("{{a}}", maxPlaceholders) + `"`,
		"the headers of the first":            all + `,"text":"x","reply_to":[` + many(`"a@x.example"`, 1000) + `]`,
		"tags.a: expected a string":           `"tags":{"a":` + strings.Repeat("[", 5000) + strings.Repeat("]", 5000) + `}`,
		`recipients[999].values: "a" is missing`: strings.Replace(all, `u999@x.example","values":{"a"`, `u999@x.example","values":{"b"`, 1) +
			`,"text":"` + strings.Repeat("{{a}}", 5000) + `"`,
		"recipients[999].to: an earlier":         strings.Replace(all, "u999@", "u0@", 1) + `,"text":"` + strings.Repeat("{{a}}", 5000) + `"`,
		"recipients[0].to: the address is too l": `"text":"x","recipients":[{"to":"` + strings.Repeat("(", 1e6) + `"}]`,
	} {
		request := []byte(`{"from":"a@x.example",` + fields + `}`)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := CheckBatch(request, "x.example", 50<<20)
		runtime.ReadMemStats(&after)
		if err == nil || !strings.Contains(strings.ToLower(err.Error()), want) {
			t.Errorf("CheckBatch() = %v, want an error containing %q", err, want)
		}
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > uint64(4*len(request)+8<<20) {
			t.Errorf("%s: %d bytes allocated for a request of %d", want, allocated, len(request))
		}
	}
}

// Templates agree with a regular expression, and their size is known before they are expanded.
func TestTemplates(t *testing.T) {
	placeholder := regexp.MustCompile(`\{\{ *([A-Za-z0-9_.-]{1,100}) *\}\}`)
	pieces := []string{"{{", "}}", "{", "}", " ", "a", "a", "é", "{{a}}", "{{ aa }}", strings.Repeat("a", 99)}
	values := map[string]string{}
	for n := range maxPlaceholderName {
		values[strings.Repeat("a", n+1)] = fmt.Sprintf(`<%d>&'"{{a}}`, n)
	}
	r := rand.New(rand.NewPCG(1, 1))
	for range 5000 {
		text := ""
		for range r.IntN(12) {
			text += pieces[r.IntN(len(pieces))]
		}
		budget := maxPlaceholders
		parsed := parseTemplate("html", text, &budget)
		want := placeholder.ReplaceAllStringFunc(text, func(m string) string { return html.EscapeString(values[strings.Trim(m, "{ }")]) })
		if size, err := parsed.size(values); err != nil || size != int64(len(want)) || parsed.expand(values) != want {
			t.Fatalf("template %q expands to %q with size %d, error %v; want %q", text, parsed.expand(values), size, err, want)
		}
	}
}

// The hash is stored with messages, so it must stay that of the request's JSON.
func TestContentHashMatchesRequestJSON(t *testing.T) {
	long := strings.Repeat("é<\u2028€", smallRequestBytes)
	for _, q := range []Send{
		{}, {From: "a", To: []string{"b"}, Text: long}, {Raw: []byte("raw")},
		{Raw: []byte(long), Headers: map[string]string{"g": "}"}, Tags: map[string]string{"i": "j"}},
		{Attachments: []Attachment{{Name: `"data":null`, Type: "a/b", Data: []byte(long), ContentID: "c"}, {Data: []byte{}}, {Data: []byte{1}}}},
		{
			From: "a", To: []string{"b"}, Cc: []string{"c"}, Bcc: []string{"d"}, ReplyTo: []string{"e"}, Subject: "s", Text: "\"\n", HTML: long,
			Attachments: []Attachment{{Name: "f"}}, Headers: map[string]string{"g": "h"},
			Tags: map[string]string{"i": "j"}, SendAt: &api.Time{Time: time.Unix(1e9, 0)},
		},
	} {
		text, _ := json.Marshal(q)
		want := sha256.Sum256(text)
		q.Key = "key"
		if got, err := q.contentHash(); err != nil || got != event.DedupKey(want[:]) {
			t.Errorf("contentHash() of %.100s = %x, %v, want %x", text, got, err, want)
		}
	}
}

// A message is not encoded beyond the size limit.
func TestEncodingStopsAtTheLimit(t *testing.T) {
	q := Send{From: "a@x.example", To: []string{"b@x.example"}, Text: strings.Repeat("é", 1<<18)}
	if _, err := q.buildSubmission("x.example", 1<<20, time.Now()); err == nil || !strings.Contains(err.Error(), "size limit") {
		t.Errorf("buildSubmission() = %v, want a size limit error", err)
	}
}
