package suspension

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/delivery/site"
	"quorumta/mail"
	"quorumta/policy/providers"
)

const (
	// pauseDuration and avoidDuration are how long the actions pause and other_address last.
	pauseDuration = 10 * time.Minute
	avoidDuration = time.Hour

	// A destination's provider limits are halved at most once per lowerInterval, down to minScale. They grow by
	// the factor raiseFactor after raiseInterval without a throttling reply, and return to the profile's values after
	// scaleDuration without a change.
	lowerInterval = time.Minute
	minScale      = 1.0 / 32
	raiseInterval = 5 * time.Minute
	raiseFactor   = 1.5
	scaleDuration = 12 * time.Hour

	// maxThrottledSites limits the destinations for which provider profiles write shared entries. Anyone can
	// set up a host that rejects mail, and operators need capacity for their own entries. For known providers
	// the limit is doubled.
	maxThrottledSites = 1000
)

// ApplyThrottling applies adaptive throttling to a destination's reply, classified as c, and shares the result with all
// nodes. The operator's patterns take precedence over the provider profiles.
func (w *Watcher) ApplyThrottling(s *site.Site, r mail.Reply, c providers.Class) {
	if !w.applyRulePattern(s, r) {
		w.applyProviderProfile(s, r, c)
	}
}

// applyRulePattern applies the configured pattern that matches r, and reports whether there is one.
func (w *Watcher) applyRulePattern(s *site.Site, r mail.Reply) bool {
	p, rule := s.MatchPattern(r)
	if p == nil {
		return false
	}
	l := Throttle{
		Site: s.Key(), Rule: rule, Pattern: p.Match.String(), Reply: r.String(),
		Suspend: p.Suspend, Connections: p.Connections, Factor: p.Factor, Pool: p.Pool,
	}
	if p.Pool != "" {
		l.Site = s.BaseKey()
	}
	w.publishThrottle(l, p.Duration, p.Duration/2)
	return true
}

// applyProviderProfile applies the action that the provider profiles specify for r: pause, lower the limits,
// or avoid the source address.
func (w *Watcher) applyProviderProfile(s *site.Site, r mail.Reply, c providers.Class) {
	if c.Rule == nil || !w.canThrottle(s) {
		return
	}
	base := Throttle{Site: s.Key(), Rule: "known:" + c.Rule.Name, Pattern: c.Rule.Match, Reply: r.String(), Node: w.observerFor(s, c)}
	if c.Action == providers.Pause {
		throttle := base
		throttle.Suspend = true
		w.publishThrottle(throttle, pauseDuration, pauseDuration/2)
	}
	if (c.Action.ReducesRate() || c.Action == providers.FewerConnections) && s.MaxGrowthFactor() > 0 {
		throttle := base
		throttle.Scale = max(w.scale(s)/2, minScale)
		w.publishThrottle(throttle, scaleDuration, lowerInterval)
	}
	if c.Action == providers.OtherAddress && s.Address() != "" {
		throttle := base
		throttle.Site = s.BaseKey()
		throttle.Avoid = s.Address()
		w.publishThrottle(throttle, avoidDuration, avoidDuration/2)
	}
}

// RecordDelivery records that a destination accepted mail. Sustained success raises its provider limits back to the
// profile's values, and beyond them while the limits are delaying mail.
func (w *Watcher) RecordDelivery(s *site.Site) {
	ceiling := float64(s.MaxGrowthFactor())
	if ceiling == 0 {
		return
	}
	periodEnded, constrained := s.CountAccepted(raiseInterval)
	if !constrained {
		ceiling = 1
	}
	if scale := w.scale(s); periodEnded && scale < ceiling && w.canThrottle(s) {
		raised := Throttle{Site: s.Key(), Rule: "known:" + s.Provider(), Scale: min(scale*raiseFactor, ceiling)}
		if isNodeScale(lowestScale(w.list.Throttles(s.Key(), w.o.Now()))) {
			raised.Node = w.o.Node
		}
		w.publishThrottle(raised, scaleDuration, raiseInterval)
	}
}

// scale returns the current multiplier of the destination's provider limits.
func (w *Watcher) scale(s *site.Site) float64 {
	return min(cmp.Or(w.Throttling(s.Key()).Scale, 1), float64(s.MaxGrowthFactor()))
}

// canThrottle reports whether maxThrottledSites allows writing an entry for s.
func (w *Watcher) canThrottle(s *site.Site) bool {
	n := w.list.throttledSites()
	return n < maxThrottledSites || (s.Provider() != "" && (n < 2*maxThrottledSites || len(w.list.Throttles(s.Key(), w.o.Now())) > 0))
}

// publishThrottle shares l with all nodes in the background, valid for the duration ttl. It does nothing if an
// entry with the same key is younger than fresh or is being written.
func (w *Watcher) publishThrottle(l Throttle, ttl, fresh time.Duration) {
	now := w.o.Now()
	l.Until = now.Add(ttl)
	for _, old := range w.list.Throttles(l.Site, now) {
		// Limits that were just raised may be lowered immediately.
		superseded := old.Reply == "" && l.Reply != ""
		if old.Key() == l.Key() && old.Until.Sub(now) > ttl-fresh && !superseded {
			return
		}
	}
	if _, busy := w.publishing.LoadOrStore(l.Key(), true); busy {
		return
	}
	level := slog.LevelWarn
	if l.Reply == "" {
		level = slog.LevelInfo
	}
	w.o.Spawn(func(ctx context.Context) {
		defer w.publishing.Delete(l.Key())
		w.o.ThrottleCounter.Add(ctx, 1, metric.WithAttributes(attribute.String("what", l.Kind())))
		w.o.Log.Log(ctx, level, "adaptive throttling adjusted", "site", l.Site, "rule", l.Rule, "pattern", l.Pattern, "reply", l.Reply,
			"suspend", l.Suspend, "connections", l.Connections, "factor", l.Factor, "pool", l.Pool, "scale", l.Scale, "avoid", l.Avoid, "until", l.Until)
		if err := w.o.Entries.SetEntry(ctx, l.Key(), l.Value(), l.Until); err != nil {
			w.o.Log.WarnContext(ctx, "failed to share an adaptive throttling change with the other nodes", "site", l.Site, "error", err)
		}
	})
}
