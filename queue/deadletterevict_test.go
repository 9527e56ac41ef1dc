package queue

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/queue/state"
)

// deadLetters returns n dead letters of an application, oldest first.
func deadLetters(owner string, n int, size int64) []state.Undelivered {
	list := make([]state.Undelivered, n)
	for i := range list {
		list[i] = state.Undelivered{Owner: owner, Size: size, Failed: 1, Since: time.Unix(int64(i), 0)}
	}
	return list
}

// backscatter returns one dead letter from each of n untrusted clients.
func backscatter(n int, size int64) []state.Undelivered {
	list := deadLetters("", n, size)
	for i := range list {
		list[i].Client = fmt.Sprintf("2001:db8::%x", i)
		list[i].Owner = "client:" + list[i].Client
	}
	return list
}

func TestEvictionTakesFromTheLargestClient(t *testing.T) {
	for name, c := range map[string]struct {
		others []state.Undelivered
		want   map[string]int
	}{
		"exactly full":   {deadLetters("flood", 7000, 1), nil},
		"many messages":  {deadLetters("flood", 7500, 1), map[string]int{"flood": 500}},
		"large messages": {deadLetters("flood", 30, 10_000_000), map[string]int{"flood": 5}},
		"many clients":   {backscatter(7500, 1), map[string]int{"billing": 500}},
	} {
		got := map[string]int{}
		for _, u := range chooseEvictions(slices.Concat(deadLetters("billing", 3000, 1000), c.others)) {
			kind, _, _ := strings.Cut(u.Owner, ":")
			got[kind]++
		}
		if !maps.Equal(got, c.want) {
			t.Errorf("%s: evicted %v, want %v", name, got, c.want)
		}
	}
}

func TestMailWhoseBounceMayArriveIsEvictedFirst(t *testing.T) {
	all := deadLetters("app", maxUntrustedDeadLetters+2, 1)
	all[500].Failed = 0
	all[500].Waiting = 1
	if got, want := chooseEvictions(all), []state.Undelivered{all[500], all[0]}; !slices.Equal(got, want) {
		t.Errorf("evicted %v, want %v", got, want)
	}
}
