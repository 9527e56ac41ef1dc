package smtp

import (
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
)

// The From header is recorded as a flag if it names only the envelope sender, and otherwise in full.
func TestAuthorIsRecorded(t *testing.T) {
	for header, same := range map[string]bool{
		"From: ann@corp.example\r\n":                         true,
		"from : \"Ann B.\"\r\n <ann@corp.example>\r\n":       true,
		"From: bob@corp.example\r\n":                         false,
		"From: bob@corp.example, <ann@corp.example>\r\n":     false,
		"From: ann@corp.example\r\nFrom: b@corp.example\r\n": false,
		"": false,
	} {
		tx := &transaction{originalSender: mail.Address{Local: "ann", Domain: "corp.example"}}
		content := "Subject: x\r\n From: c@corp.example\r\n" + header + "To: d@corp.example\r\n\r\nFrom: e@corp.example\r\n"
		if _, err := tx.header.read(strings.NewReader(content), make([]byte, chunkSize)); err != nil {
			t.Fatal(err)
		}
		tx.recordAuthor()
		want := policy.RecordedInput("").With(inputAuthors, header)
		if same {
			want = policy.RecordedInput("").With(inputAuthorIsSender, "")
		}
		if tx.recorded.author != want {
			t.Errorf("recordAuthor() with %q recorded %q, want %q", header, tx.recorded.author, want)
		}
	}
}
