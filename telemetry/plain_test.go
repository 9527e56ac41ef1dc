package telemetry

import (
	"bytes"
	"errors"
	"log/slog"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// TestFastJSONMatchesSlog compares the fast path with slog's JSON handler on generated records.
func TestFastJSONMatchesSlog(t *testing.T) {
	text := rapid.OneOf(rapid.StringMatching(`[ -~]{0,30}`), rapid.StringMatching(`[a-z<>@.]{0,600}`), rapid.String())
	attrs := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) slog.Attr {
		key := rapid.OneOf(rapid.SampledFrom([]string{"id", "size", "in_doubt"}), text).Draw(t, "key")
		return slog.Any(key, rapid.OneOf(
			text.AsAny(), rapid.Int64().AsAny(), rapid.Uint64().AsAny(), rapid.Bool().AsAny(),
			rapid.SampledFrom([]any{nil, 1.5, time.Second, errors.New("no"), []string{"a", "b"}, slog.GroupValue(slog.Int("size", 1))}),
		).Draw(t, "value"))
	}), 0, 3)
	rapid.Check(t, func(t *rapid.T) {
		at := rapid.SampledFrom([]time.Time{{}, time.Unix(1e9, 5e6).In(time.FixedZone("", 3600))}).Draw(t, "time")
		r := slog.NewRecord(at, slog.Level(rapid.IntRange(-4, 9).Draw(t, "level")), text.Draw(t, "message"), 0)
		r.AddAttrs(attrs.Draw(t, "own")...)
		fixed, group := attrs.Draw(t, "fixed"), rapid.IntRange(0, 9).Draw(t, "group") == 0
		var got, want bytes.Buffer
		for _, h := range []slog.Handler{newJSONHandler(&got, nil), slog.NewJSONHandler(&want, &slog.HandlerOptions{ReplaceAttr: normalizeAttr})} {
			if h = h.WithAttrs(fixed); group {
				h = h.WithGroup("g")
			}
			if err := h.Handle(t.Context(), r); err != nil {
				t.Fatal(err)
			}
		}
		if got.String() != want.String() {
			t.Fatalf("got\n%swant\n%s", &got, &want)
		}
	})
}
