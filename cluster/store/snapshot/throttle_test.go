package snapshot

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestWriterLimitsRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b bytes.Buffer
		w := NewThrottledWriter(t.Context(), &b, 1<<20)
		start := time.Now()
		for range 5 {
			if _, err := w.Write(make([]byte, 2<<20)); err != nil {
				t.Fatal(err)
			}
		}
		if d := time.Since(start); d < 9900*time.Millisecond || d > 10*time.Second || b.Len() != 10<<20 {
			t.Errorf("%d bytes took %v, want 10 MiB in about 10 s", b.Len(), d)
		}
		time.Sleep(time.Hour) // idle time earns no credit
		start = time.Now()
		if _, err := w.Write(make([]byte, 3<<20)); err != nil || time.Since(start) < 2900*time.Millisecond {
			t.Errorf("3 MiB after an idle hour took %v (%v), want about 3 s", time.Since(start), err)
		}
	})
}

func TestZeroRateIsUnlimited(t *testing.T) {
	var b bytes.Buffer
	if n, err := NewThrottledWriter(t.Context(), &b, 0).Write(make([]byte, 1<<20)); n != 1<<20 || err != nil || b.Len() != n {
		t.Errorf("Write = %d, %v, want 1 MiB, nil", n, err)
	}
}

func TestWriterStopsWithContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		n, err := NewThrottledWriter(ctx, &bytes.Buffer{}, 1<<20).Write(make([]byte, 100<<20))
		if !errors.Is(err, context.DeadlineExceeded) || n > 2<<20 {
			t.Errorf("Write = %d, %v, want at most 2 MiB and DeadlineExceeded", n, err)
		}
	})
}
