package hopname

import "testing"

func TestMatches(t *testing.T) {
	const key = "a.example:25,[2001:db8::1]:587|b.example:25/mx isp verify auth=0:relay dane"
	for name, want := range map[string]bool{
		"A.example": true, "a.example:25": true, "2001:db8::1": true, "[2001:db8::1]:587": true, "b.example": true,
		Label(key): true, Of(key): true, key: true, Of(key) + " auth=1:other": true,
		"a.example:587": false, "example": false, "isp": false, "": false, Label(key) + " smtp verify": false,
	} {
		if got := Matches(key, name); got != want {
			t.Errorf("Matches(%q) = %v, want %v", name, got, want)
		}
	}
	if local := "accept maildir more"; Of(local) != "accept maildir" || Matches(local, "accept") || Hosts(local) != nil {
		t.Errorf("%q: Of() = %q, Hosts() = %q", local, Of(local), Hosts(local))
	}
}
