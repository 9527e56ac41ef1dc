package transcript

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

var printer = Peer{Addr: netip.MustParseAddrPort("192.0.2.7:0"), Listener: "mx"}

func start(t *testing.T, r *Recorder, id string, s Selector) {
	t.Helper()
	if err := errors.Join(s.Validate(), r.Start(Capture{ID: id, Selector: s, Seconds: 60})); err != nil {
		t.Fatal(err)
	}
}

func TestSelectors(t *testing.T) {
	hop := Peer{Addr: netip.MustParseAddrPort("192.0.2.7:587"), Host: "smtp.isp.example"}
	for selector, want := range map[Selector]string{
		{Client: "192.0.2.7"}: "ann bob", {Client: "192.0.2.0/24"}: "ann bob", {Client: "192.0.2.8"}: "",
		{Login: "ann"}: "ann", {Login: "ann@corp.example"}: "ann", {Login: "ann@else.example"}: "",
		{NextHop: "SMTP.isp.example"}: "hop", {NextHop: "*.isp.example"}: "hop", {NextHop: "192.0.2.7:587"}: "hop", {NextHop: "192.0.2.7:25"}: "",
	} {
		var r Recorder
		start(t, &r, "a", selector)
		for _, user := range []string{"ann", "bob"} {
			s := r.Open(printer)
			s.Add(Client, user) // before the login
			s.SetLogin(user + "@corp.example")
			s.Add(Server, "235")
		}
		r.Open(hop).Add(Client, "hop")
		var got []string
		for _, line := range r.Read("a", 0).Lines {
			if line.Kind == Client {
				got = append(got, line.Text)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s selects %q, want %q", selector.Describe(), got, want)
		}
	}
	for _, s := range []Selector{{}, {Client: "printer"}, {Client: "::1", Login: "::1"}, {NextHop: "a b"}, {NextHop: "a:smtp"}, {NextHop: "${x}"}} {
		if s.Validate() == nil {
			t.Errorf("%+v is valid", s)
		}
	}
}

func TestCaptureIsLimitedInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Recorder
		s := r.Open(printer)
		s.Add(Client, "before")
		start(t, &r, "a", Selector{Client: "192.0.2.7"})
		s.Add(Client, "during")
		time.Sleep(61 * time.Second)
		s.Add(Client, "after")
		got := r.Read("a", 0)
		if got.State != Expired || len(got.Lines) != 2 || !strings.Contains(got.Lines[0].Text, "opened before") || got.Lines[1].Text != "during" {
			t.Errorf("Read() = %+v, want an expired capture with one command", got)
		}
		time.Sleep(Retention)
		if left := r.List(); len(left) > 0 {
			t.Errorf("List() = %+v after the retention period", left)
		}
	})
}

func TestCapturesAreLimitedInSizeAndNumber(t *testing.T) {
	var r Recorder
	for length, most := range map[int]int{1: maxLines, 10_000: maxBytes/maxLineBytes + 1} {
		id := fmt.Sprint("length ", length)
		start(t, &r, id, Selector{Client: "192.0.2.7"})
		s := r.Open(printer)
		text := strings.Repeat("x", length)
		for range 2 * maxLines {
			s.Add(Client, text)
		}
		if got := r.Read(id, 0); got.State != Full || len(got.Lines) > most || s.Active() {
			t.Errorf("%s: the capture is %s with %d lines, want full with at most %d", id, got.State, len(got.Lines), most)
		}
	}
	for i := range maxRetained + maxRunning {
		start(t, &r, fmt.Sprint(i), Selector{Login: "ann"})
		if i < maxRetained {
			r.Stop(fmt.Sprint(i))
		}
	}
	if err := r.Start(Capture{ID: "more", Seconds: 60}); !errors.Is(err, ErrBusy) || len(r.List()) != maxRetained {
		t.Errorf("Start() = %v with %d captures, want ErrBusy with %d", err, len(r.List()), maxRetained)
	}
}

func TestUnselectedSessionsAllocateNothing(t *testing.T) {
	var r Recorder
	s := r.Open(printer)
	for _, id := range []string{"without a capture", "with another client's capture"} {
		if n := testing.AllocsPerRun(10, func() { s.Add(Client, "NOOP") }); n > 0 {
			t.Errorf("%s, a line takes %v allocations", id, n)
		}
		start(t, &r, id, Selector{Client: "192.0.2.8"})
	}
}
