package activequeue

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/transport"
	"quorumta/mail"
)

// door is a transport whose Open fails while shut is set.
type door struct{ shut bool }

func (d *door) Open(context.Context) (transport.Conn, error) {
	if d.shut {
		return nil, errors.New("shut")
	}
	return nil, nil
}

// This holds for a single sender and for a full queue, whether the backlog arrived before or after the last
// failed probe, or was deferred without an outage.
func TestNewMailTakesTurnsWithBacklog(t *testing.T) {
	for _, many := range []int{50, 1000} {
		for _, backlog := range []string{"before the last look", "since the last look", "put off"} {
			t.Run(fmt.Sprint(many, " ", backlog), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { testBacklog(t, many, backlog) })
			})
		}
	}
}

func testBacklog(t *testing.T, many int, backlog string) {
	l, d := newLanes(400), &door{shut: backlog != "put off"}
	l.sites.SetTransports(map[string]site.Transport{"door": {Local: d}})
	s := l.sites.Site(route.Target{Key: "away", Transport: "door"}, site.Origin{})
	connect := func() {
		if _, failure := s.Connect(t.Context(), nil); failure != nil {
			s.RecordConnectionFailure(*failure)
		}
	}
	add := func(id string, accepted time.Time) {
		k := Key{l.o, mail.MessageID(id)}
		l.Admit(k)
		l.Add(&Job{Key: k, Recipients: []uint32{0}, Sender: "one@example", AcceptedAt: accepted}, s)
		l.MarkRouted(k)
	}
	fill := func(accepted time.Time) {
		for i := range many {
			add(fmt.Sprint("old", i), accepted)
		}
	}
	connect()
	start := time.Now()
	if backlog == "before the last look" {
		fill(start)
	}
	time.Sleep(time.Minute)
	connect()
	time.Sleep(time.Second)
	switch backlog {
	case "since the last look":
		fill(time.Now())
		time.Sleep(time.Second)
	case "put off":
		fill(start)
	}
	d.shut = false
	connect()
	for i := range 10 {
		add(fmt.Sprint("new", i), time.Now())
	}
	first := ""
	for range 12 {
		first += string(l.Next(l.destQueues["away"], 0, func() bool { return false }).ID) + " "
	}
	want := "new0 new1 new2 new3 new4 new5 new6 old0 new7 new8 new9 old1 "
	if backlog == "since the last look" { // it may have arrived after the host recovered
		want = "new0 old0 new1 old1 new2 old2 new3 old3 new4 old4 new5 old5 "
	}
	if first != want {
		t.Errorf("order = %s, want %s", first, want)
	}
}
