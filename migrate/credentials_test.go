package migrate

import (
	"strings"
	"testing"
)

func TestMarkedCredentialsNameTheImportedHosts(t *testing.T) {
	router := func(key string, value any, transport string) Mapping {
		return Mapping{}.With("name", "r").With(key, value).With("transport", transport)
	}
	isp, internet := router("hosts", []string{"isp.example:587/mx"}, ""), router("mx", Mapping{}, "")
	for _, c := range []struct {
		routers []Mapping
		want    string
	}{
		{[]Mapping{isp, router("hosts", []string{"filter.example"}, "other")}, "auth: {hosts: [isp.example:587/mx], user: any}"},
		{[]Mapping{isp, internet}, "auth: [{hosts: [isp.example:587/mx], user: any}, {user: byhost}]"},
		{[]Mapping{internet}, "auth: {user: any}"},
	} {
		auth := Mapping{}.With("user", "any").ForRouterHosts(Mapping{}.With("user", "byhost"))
		r := Result{Routers: c.routers, Transports: []Mapping{Mapping{}.With("name", "smtp").With("smtp", Mapping{}.With("auth", auth))}}
		if got := strings.ReplaceAll(r.Format("main.cf", ""), `"`, ""); !strings.Contains(got, c.want) {
			t.Errorf("want %s in\n%s", c.want, got)
		}
	}
}
