package route

import "testing"

// The hosts file and search domains do not apply to hosts from MX records.
func TestOnlyConfiguredHostsUseSystemLookupRules(t *testing.T) {
	z := world()
	z["named hub"], z["db.inside.example"] = "10.0.0.1", "10.0.0.2"
	z["named a.two.example"] = "10.0.0.3"
	z["MX inside.example"] = z["MX same.example"]
	for host, want := range map[string]string{
		"hub": "r 0:hub=10.0.0.1:25", "db:26": "r 0:db.inside.example=10.0.0.2:26", "hub.": "r defer 451 4.3.5",
		"a.two.example.":  "r 0:a.two.example=[2001:db8::1]:25 0:a.two.example=192.0.2.1:25",
		"same.example/mx": "r 0:c.two.example=192.0.2.3:25 0:a.two.example=[2001:db8::1]:25 0:a.two.example=192.0.2.1:25 1:b.two.example=192.0.2.2:25",
	} {
		table, err := New(Options{
			Hostname: "relay.corp.example", Resolver: z, Routers: []Router{{Name: "r", Hosts: [][]string{{host}}}}, Random: func(n int) int { return n - 1 },
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := describe(table.Route(t.Context(), Request{Input: facts("x@y.example")})); got != want {
			t.Errorf("%s: got %s, want %s", host, got, want)
		}
	}
	table, err := New(Options{Hostname: "relay.corp.example", Resolver: z, Routers: []Router{{Name: "mx", MX: true}}, Random: func(n int) int { return n - 1 }})
	if err != nil {
		t.Fatal(err)
	}
	want := "mx 0:c.two.example=192.0.2.3:25 0:a.two.example=[2001:db8::1]:25 0:a.two.example=192.0.2.1:25 1:b.two.example=192.0.2.2:25"
	if got := describe(table.Route(t.Context(), Request{Input: facts("x@same.example")})); got != want {
		t.Errorf("by MX: got %s, want %s", got, want)
	}
}
