package reload

import (
	"errors"
	"testing"
	"time"
)

func TestSlowStartCheckIsRepeatedLessOften(t *testing.T) {
	for _, x := range []struct {
		duration, interval time.Duration
		err                error
	}{
		{duration: 10 * time.Millisecond, interval: 5 * time.Minute},
		{duration: 3 * time.Second, interval: 25 * time.Minute},
		{duration: time.Minute, interval: time.Hour},
		{duration: 10 * time.Millisecond, interval: 30 * time.Second, err: errors.New("no such user")},
		{duration: 3 * time.Second, interval: 150 * time.Second, err: errors.New("no such user")},
	} {
		for age, want := range map[time.Duration]bool{x.interval / 2: false, x.interval: true} {
			c := startCheck{checkedAt: time.Now().Add(-age), duration: x.duration, err: x.err, stamps: map[string]string{}}
			if got := c.isDue(); got != want {
				t.Errorf("a check of %v with error %v: isDue() = %t after %v, want %t", x.duration, x.err, got, age, want)
			}
		}
	}
}
