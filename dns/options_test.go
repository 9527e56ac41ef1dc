package dns

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"
)

// The query options in resolv.conf apply unless Options overrides them.
func TestResolvConfOptions(t *testing.T) {
	path := t.TempDir() + "/resolv.conf"
	for text, want := range map[string]string{
		"":                                      "5s 2 false",
		"options timeout:1 attempts:4 rotate\n": "1s 4 true",
		"options rotate\r\noptions timeout:3\r\n":            "3s 2 true",
		"options ndots:2 rotate edns0\noptions attempts:1\n": "5s 1 true",
		"options timeout:100 attempts:100\n":                 "30s 5 false",
		"options timeout:0 attempts:0\n":                     "1s 1 false",
		"options timeout:x norotate\n# options rotate\n":     "1s 2 false",
		"options\ttimeout:2\trotate\n":                       "2s 2 true",
	} {
		writeFile(t, path, "nameserver 192.0.2.53\n"+text)
		s, err := LoadSettings(Options{ResolvConf: path})
		if err != nil {
			t.Fatal(err)
		}
		if opts := s.currentQueryOptions(); fmt.Sprint(opts.timeout, opts.tries, opts.rotate) != want {
			t.Errorf("%q: got %v, want %s", text, opts, want)
		}
	}
	writeFile(t, path, "nameserver 192.0.2.53\noptions timeout:9 attempts:4\n")
	s, err := LoadSettings(Options{ResolvConf: path, Timeout: time.Second, Tries: 1})
	if err != nil {
		t.Fatal(err)
	}
	if opts := s.currentQueryOptions(); opts.timeout != time.Second || opts.tries != 1 {
		t.Errorf("query options = %v, want a 1s timeout and 1 try", opts)
	}
	s.options = queryOptions{}
	writeFile(t, path, "nameserver 192.0.2.53\noptions timeout:7 rotate\n")
	touch(t, path, time.Hour)
	s.servers.current(time.Now().Add(resolvConfPoll))
	if opts := s.currentQueryOptions(); opts.timeout != 7*time.Second || opts.tries != 2 || !opts.rotate {
		t.Errorf("query options after the file changed = %v, want 7s, 2 tries and rotation", opts)
	}
}

func TestServerOrder(t *testing.T) {
	a, b, c := server{address: "a"}, server{address: "b"}, server{address: "c"}
	list, now := []server{a, b, c}, time.Now()
	expect := func(o *serverOrder, rotate bool, now time.Time, want ...server) {
		t.Helper()
		if got := o.arrange(list, rotate, now); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	var o serverOrder
	expect(&o, false, now, a, b, c)
	o.recordReply(b)
	expect(&o, false, now, b, c, a)
	o = serverOrder{}
	expect(&o, true, now, a, b, c)
	expect(&o, true, now, b, c, a)
	o.recordFailure(c, now)
	expect(&o, true, now, a, b, c)
	expect(&o, true, now, a, b, c)
	expect(&o, true, now, b, a, c)
	expect(&o, true, now.Add(time.Minute), c, a, b)
	o.recordFailure(a, now.Add(time.Minute))
	o.recordReply(a)
	expect(&o, true, now.Add(time.Minute), a, b, c)
}

// With rotation, queries are spread over the servers.
func TestRotate(t *testing.T) {
	one, two := testZone(), testZone()
	s, err := LoadSettings(Options{Servers: []netip.AddrPort{serve(t, one), serve(t, two)}})
	if err != nil {
		t.Fatal(err)
	}
	s.servers.options.rotate = true
	r, err := New(s, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	for i := range 10 {
		if _, _, err := r.LookupMX(t.Context(), fmt.Sprintf("missing%d.example", i)); err == nil {
			t.Error("LookupMX() of a missing name succeeded")
		}
	}
	if one.queries.Load() != 5 || two.queries.Load() != 5 {
		t.Errorf("the servers received %d and %d queries, want 5 each", one.queries.Load(), two.queries.Load())
	}
}
