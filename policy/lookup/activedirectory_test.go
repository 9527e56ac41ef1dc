package lookup

import (
	"slices"
	"strings"
	"testing"
)

func TestAccountNameTemplates(t *testing.T) {
	for _, x := range []struct{ template, key, want string }{
		{"%u@corp.example", "ann", "ann@corp.example"}, {"%u@corp.example", "o'hara@else.example", "o'hara@corp.example"},
		{"%s", "ann@corp.example", "ann@corp.example"}, {`CORP\%u`, "ann", `CORP\ann`},
		// The server would accept these as other names of the same account.
		{"%s", "ann", ""}, {"%s", `corp\ann`, ""}, {"%s", "cn=ann,dc=corp", ""}, {"%s", "corp.example/users/ann", ""},
		{"%u@corp.example", `else\ann`, ""}, {"%u@corp.example", "ann@else.example@x", ""}, {"%u@%d", "ann", ""},
	} {
		if got, ok, err := ExpandDN(x.template, x.key); got != x.want || ok != (x.want != "") || err != nil {
			t.Errorf("ExpandDN(%q, %q) = %q, %t, %v; want %q", x.template, x.key, got, ok, err, x.want)
		}
	}
}

func TestDeliveryAddresses(t *testing.T) {
	for values, want := range map[string]string{
		"smtp:a@x SMTP:b@x X500:/o=x/cn=b SIP:c@x": "b@x", "smtp:b@x smtp:a@x": "a@x", "X400:c=US;a=x": "", "a@x b@x": "a@x b@x",
	} {
		if got := deliveryAddresses(strings.Fields(values)); !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("deliveryAddresses(%s) = %q, want %q", values, got, want)
		}
	}
}
