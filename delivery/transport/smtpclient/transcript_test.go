package smtpclient

import (
	"strings"
	"testing"

	"quorumta/security/sasl"
	"quorumta/telemetry/transcript"
)

func TestTranscriptWithholdsEchoes(t *testing.T) {
	const (
		response = "AGFubgBodW50ZXIy"
		login    = "S: 220 hop|C: EHLO us.example|S: 250-hop|S: 250 AUTH PLAIN|C: AUTH PLAIN " + response + "|"
		sender   = "S: 235 ok|C: MAIL FROM:<me@us.example>|"
		content  = sender + "S: 250 ok|C: RCPT TO:<b@y.example>|S: 250 fine by me|C: DATA|S: 354 go|C* .|"
	)
	for dialogue, want := range map[string]string{
		"S: 535 5.7.8 Password hunter2 68756e74 has expired":          "C: AUTH PLAIN [withheld]|S: 535 5.7.8 Password … has expired|-- connection closed",
		"S: 535-AGFub|S: 535 gBodW50ZXIy":                             "S: 535-…|S: 535 …",
		"S: what is " + response:                                      "C: AUTH PLAIN [withheld]|-- ",
		"S: 334 " + response + "|C: *|S: 501 HUNTER2":                 "S: 334 …|C: [withheld]|S: 501 …",
		sender + "S: 550 ann/hunter2 (" + response[:12] + ") may not": "S: 550 ann/… … may not",
		content +
			"S: 554 5.7.1 Rejected as spam: Layoffs|C* MAIL FROM:<me@us.example>|close": "S: 250 fine by me|C: DATA|S: 354 go|C: [content withheld]|C: .|S: 554 5.7.1 Rejected as spam: …",
		content + "S: Subject: Layoffs": "C: .|-- ",
		content + "S: 250 ok|C: MAIL FROM:<me@us.example>|S: 500 Unknown command Layoffs|close": "S: 500 Unknown command …",
	} {
		var r transcript.Recorder
		if err := r.Start(transcript.Capture{ID: "a", NextHop: "hop", Seconds: 600}); err != nil {
			t.Fatal(err)
		}
		ctx := transcript.NewContext(t.Context(), r.Open(transcript.Peer{Host: "hop"}))
		c, err := Greet(ctx, script(t, strings.ReplaceAll(login+dialogue+"|close", "|", "\n")), Options{Hostname: "us.example"})
		if err != nil {
			t.Fatal(err)
		}
		err = c.Auth(ctx, sasl.Login{User: "ann", Password: "hunter2"}, "hop:25")
		for err == nil && !c.Closed() {
			_, err = c.Send(ctx, message("Subject: Layoffs\r\n", "b@y.example"))
		}
		got := ""
		for _, line := range r.Read("a", 0).Lines {
			got += line.TextWithMarker() + "|"
		}
		if !strings.Contains(got, want) {
			t.Errorf("the transcript lacks %q:\n%s", want, got)
		}
		for _, secret := range []string{"hunter", "AGFub", "Layoffs"} {
			if strings.Contains(got, secret) {
				t.Errorf("the transcript contains %q:\n%s", secret, got)
			}
		}
	}
}
