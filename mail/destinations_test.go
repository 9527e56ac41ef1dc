package mail

import (
	"slices"
	"testing"
)

func TestDestinations(t *testing.T) {
	for _, c := range []struct {
		item, recipient string
		want            bool
	}{
		{"Corp.Example", "Ann@CORP.example", true},
		{"@corp.example", "ann@corp.example", true},
		{"corp.example", "ann@lab.corp.example", false},
		{"corp.example", "ann@corp.example.net", false},
		{".corp.example", "ann@lab.corp.example", true},
		{"*.corp.example", "ann@othercorp.example", false},
		{".corp.example", "ann@corp.example", false},
		{".bücher.example", "ann@a.xn--bcher-kva.example", true},
		{"QA@corp.example", "qa+1@corp.example", true},
		{"qa@corp.example", "qa2@corp.example", false},
		{"qa@corp.example", "qa+1@else.example", false},
		{"qa@corp.example", "qa+ann%else.example@corp.example", false},
		{"corp.example", "else.example!ann@corp.example", false},
		{"corp.example", `"ann@else.example"@corp.example`, false},
		{"postmaster", "postmaster", false},
	} {
		item, err := ParseDestination(c.item)
		if err != nil {
			t.Fatal(err)
		}
		a, err := ParseAddress(c.recipient)
		if err != nil || (Destinations{item}).Contains(a) != c.want {
			t.Errorf("%s: Contains(%s) is not %v; error: %v", c.item, c.recipient, c.want, err)
		}
	}
	for _, item := range []string{"", "*", ".", "a b.example", "a*@corp.example", ".a@corp.example", "a%b@corp.example"} {
		if got, err := ParseDestination(item); err == nil {
			t.Errorf("ParseDestination(%q) = %q, want an error", item, got)
		}
	}
}

func TestIntersectionOfDestinations(t *testing.T) {
	a := Destinations{".corp.example", "qa@else.example", "only.example"}
	b := Destinations{"corp.example", "lab.corp.example", ".dev.corp.example", "else.example"}
	want := Destinations{"qa@else.example", "lab.corp.example", ".dev.corp.example"}
	if got := a.Intersect(b); !slices.Equal(got, want) {
		t.Errorf("Intersect() = %q, want %q", got, want)
	}
}
