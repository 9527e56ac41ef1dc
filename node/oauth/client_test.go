package oauth

import (
	"testing"
	"time"
)

// A token that was requested under a clock that was ahead is still refreshed after half of its life.
func TestTokenFromTheFutureIsRefreshed(t *testing.T) {
	requested := time.Now().AddDate(10, 0, 0)
	r := &tokenRecord{AccessToken: "token", RequestedAt: requested, Expires: requested.Add(time.Hour)}
	for age, due := range map[time.Duration]bool{time.Minute: false, 40 * time.Minute: true} {
		c := &client{Manager: &Manager{o: Options{Now: time.Now}}, store: &recordStore{seenAt: time.Now().Add(-age)}}
		if wait := c.untilDue(r, false); (wait <= 0) != due {
			t.Errorf("untilDue() = %v for a record that was first seen %v ago, want due = %t", wait, age, due)
		}
	}
}
