package sendapi

import (
	"strings"
	"testing"
	"time"
)

// A request that package json would alter is rejected.
func TestRequestMustBeUTF8(t *testing.T) {
	for subject, valid := range map[string]bool{
		"Grüße \uFFFD": true, `\ud83d\ude00 \u00fc`: true, `\\ud83d`: true,
		"Gr\xfc\xdfe": false, `\ud83d`: false, `\ude00\ud83d`: false, `\\\uD83D x`: false,
	} {
		var r request[Send]
		r.ReadJSON([]byte(`{"subject":"` + subject + `"}`))
		if valid != (r.err == nil) || !valid && !strings.Contains(r.err.Error(), "UTF-8") {
			t.Errorf("subject %q: error = %v, want valid = %v", subject, r.err, valid)
		}
	}
}

// A syntax error is reported wherever it is, even after a field that is wrong.
func TestSyntaxErrorTakesPrecedence(t *testing.T) {
	for text, want := range map[string]string{
		`{"to":1}`:                             "to: expected an array",
		`{"to":1`:                              "it is empty or truncated",
		`{"to":["a",]}`:                        "not valid JSON",
		`{"to":["a"]} x`:                       "not valid JSON",
		`{"attachments":[{"x":1,"name":"a"}]}`: `(in "a")`,
		`{"attachments":[{"x":1,"name":"a`:     "it is empty or truncated",
		`{"attachments":[{"x":1,"na`:           "it is empty or truncated",
	} {
		var r request[Send]
		r.ReadJSON([]byte(text))
		if r.err == nil || !strings.Contains(r.err.Error(), want) {
			t.Errorf("%s: error = %v, want %q", text, r.err, want)
		}
	}
}

func TestValuesInLinksAreEscaped(t *testing.T) {
	values := map[string]string{"name": "Jü & <b>#1+50%", "url": "https://x.example/ü?a=1&b=%20#c", "coded": "a%40b"}
	const name = "J%C3%BC%20%26%20%3Cb%3E%231%2B50%25"
	for text, want := range map[string]string{
		"<https://x.example/u?who={{name}}&t={{coded}}>":     "<https://x.example/u?who=" + name + "&t=a%40b>",
		"<https://x.example/{{name}}>":                       "<https://x.example/J%C3%BC%20&%20%3Cb%3E%231+50%25>",
		"<mailto:u@x.example?subject={{name}}>, <{{ url }}>": "<mailto:u@x.example?subject=" + name + ">, <https://x.example/%C3%BC?a=1&b=%20#c>",
		"<https://x.example/zurück> ({{coded}})":             "<https://x.example/zur%C3%BCck> (a%40b)",
	} {
		m, err := parseBatch(&Batch{
			From: "a@x.example", Text: "x",
			Headers: map[string]string{"list-unsubscribe": text}, Recipients: []BatchRecipient{{To: "b@x.example", Values: values}},
		}, "x.example", 1<<20, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		q := m.message(0)
		if size, _ := m.headers["list-unsubscribe"].size(values); size != int64(len(q.Headers["list-unsubscribe"])) {
			t.Errorf("%s: size() = %d, but the value is %q", text, size, q.Headers["list-unsubscribe"])
		}
		p, err := q.buildSubmission("x.example", 1<<20, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		var content strings.Builder
		if _, err := p.content.WriteTo(&content); err != nil {
			t.Fatal(err)
		}
		if got := strings.ReplaceAll(content.String(), "\r\n ", " "); !strings.Contains(got, ": "+want+"\r\n") {
			t.Errorf("%s gives\n%s\nwant %s", text, got, want)
		}
	}
}
