package webhook

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
)

func TestExpandURLEscapesValues(t *testing.T) {
	for _, value := range []string{
		"a&to=admin@x.example", "a+b c", "a/b", "a?b#c", "a%2Fb", "a;b=c", "..", ".", "...", "ä\x7f", "", "a=b", `a"b`, "a,b:@$",
	} {
		f := &policy.Input{Rcpt: mail.Address{Local: value, Domain: "them.example"}}
		text, err := expandURL(template(t, "https://h.example/mail/${rcpt.local}/x?to=${rcpt.local}&y=1#${rcpt.local}"), f)
		if value == "." || value == ".." {
			if err == nil {
				t.Errorf("value %q was accepted as a path segment: %s", value, text)
			}
			continue
		}
		u, wrong := url.Parse(text)
		if err != nil || wrong != nil {
			t.Errorf("value %q: expandURL() error %v, url.Parse() error %v, want none", value, err, wrong)
			continue
		}
		segments := strings.Split(u.EscapedPath(), "/")
		query, wrong := url.ParseQuery(u.RawQuery)
		if len(segments) != 4 || wrong != nil || len(query) != 2 || query.Get("to") != value || u.Fragment != value {
			t.Errorf("value %q: URL %s (error %v) does not keep it as one value", value, text, wrong)
			continue
		}
		if got, err := url.PathUnescape(segments[2]); got != value || err != nil {
			t.Errorf("value %q: path segment = %q, %v, want the value", value, got, err)
		}
	}
	dots := &policy.Input{Rcpt: mail.Address{Local: ".", Domain: "them.example"}}
	if text, err := expandURL(template(t, "https://h.example/mail/${rcpt.local}${rcpt.local}?x=/../"), dots); err == nil {
		t.Errorf("two values formed a .. segment: %s", text)
	}
	if _, err := expandURL(template(t, "https://h.example/a/../b?x=/${rcpt.local}"), dots); err != nil {
		t.Errorf("a configured .. segment was rejected: %v", err)
	}
	for local, want := range map[string]string{"info": "https://info.them.example/x", "me@evil.example/": "", "a:b": "", "a#": "", "a b": ""} {
		text, err := expandURL(template(t, "https://${rcpt.local}.${rcpt.domain}/x"), &policy.Input{Rcpt: mail.Address{Local: local, Domain: "them.example"}})
		if text != want || (err != nil) != (want == "") {
			t.Errorf("%s in the host: expandURL() = %q, %v, want %q", local, text, err, want)
		}
	}
}

func TestUnsafeAddressFailsWithoutRequest(t *testing.T) {
	s := serve(t, false, func(http.ResponseWriter, *http.Request) { t.Error("a request was sent for an unsafe address") })
	res, err := send(t, to(t, s), message("Subject: x\r\n\r\n", ".."))
	if err != nil || res.Finals[0].Code != 553 {
		t.Errorf("Send() = %+v, %v, want 553", res, err)
	}
}
