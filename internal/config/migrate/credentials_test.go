package migrate

import (
	"strings"
	"testing"
)

func TestMarkedCredentialsNameTheImportedHosts(t *testing.T) {
	router := func(key string, value any, transport string) Row {
		return Row{}.With("name", "r").With(key, value).With("transport", transport)
	}
	isp, internet := router("hosts", []string{"isp.example:587/mx"}, ""), router("mx", Row{}, "")
	for _, c := range []struct {
		routers []Row
		want    string
	}{
		{[]Row{isp, router("hosts", []string{"filter.example"}, "other")}, "auth: {hosts: [isp.example:587/mx], user: any}"},
		{[]Row{isp, internet}, "auth: [{hosts: [isp.example:587/mx], user: any}, {user: byhost}]"},
		{[]Row{internet}, "auth: {user: any}"},
	} {
		auth := Row{}.With("user", "any").ForRouterHosts(Row{}.With("user", "byhost"))
		r := Result{Routers: c.routers, Transports: []Row{Row{}.With("name", "smtp").With("smtp", Row{}.With("auth", auth))}}
		if got := strings.ReplaceAll(r.Print("main.cf", ""), `"`, ""); !strings.Contains(got, c.want) {
			t.Errorf("want %s in\n%s", c.want, got)
		}
	}
}
