package dsn

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestTemplateDropsBOMAndKeepsJoiners(t *testing.T) {
	const line = "پیام شما تحویل نمی\u200Cشود 👩\u200D💻"
	templates, err := NewTemplates(fstest.MapFS{"corp/failure.txt": {Data: []byte("\uFEFFSubject: x\r\n\r\n" + line + "\r\n")}})
	if err != nil {
		t.Fatal(err)
	}
	subject, text, err := templates.render("corp", "failure", &templateData{})
	if err != nil || subject != "x" || !strings.Contains(string(text), line) {
		t.Errorf("render() = %q, %q, %v, want subject x and text %q", subject, text, err, line)
	}
}
