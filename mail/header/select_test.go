package header

import "testing"

// Fields are selected by name, by name prefix, or by a pattern for the whole field.
func TestSelect(t *testing.T) {
	chosen := FieldMatcher([]string{"Bcc", "X-Spam-*", `/^received: .*[.]inside[.]example/`, `/^subject:.*pills$/`, `/(/`})
	for field, want := range map[Field]bool{
		"bcc: a\r\n": true, "X-SPAM-Flag: yes\r\n": true, "X-Spam: yes\r\n": false,
		"Received: from a\r\n\tby b.Inside.Example\r\n": true, "Received: from b.example\r\n": false,
		"Subject: pills\r\n": true, "Subject : Cheap\r\n pills\r\n": true, "Subject: pills here\r\n": false, "no field\r\n": false,
	} {
		if got := chosen(field); got != want {
			t.Errorf("selecting %q = %v, want %v", field, got, want)
		}
	}
	if _, ok, err := CompilePattern("/(/"); !ok || err == nil {
		t.Error("Pattern() did not report an invalid pattern")
	}
	if _, ok, err := CompilePattern("X-Spam"); ok || err != nil {
		t.Error("Pattern() treated a plain name as a pattern")
	}
}
