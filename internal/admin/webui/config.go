package webui

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/internal/admin/webui/presenter"
	"quorumta/internal/system/panics"
)

const (
	// forecastTimeout limits an impact preview. forecastRetention is how long its configuration can be pushed
	// afterward.
	forecastTimeout   = time.Hour
	forecastRetention = time.Hour
	// pushTimeout limits a push, during which the nodes may validate large tables.
	pushTimeout = 50 * time.Second
)

// forecasts holds the latest impact preview on this node. Only its author may see it, because a configuration
// contains secrets.
type forecasts struct {
	mu   sync.Mutex
	last *forecast
}

// forecast is the state of one impact preview.
type forecast struct {
	id, by, text string
	// base is the number of the newest pushed configuration when the preview started.
	base    uint64
	reached time.Time
	result  *api.Forecast
	err     error
	ended   time.Time
	cancel  context.CancelFunc
}

// get returns a copy of the user's preview with the given ID, or nil if there is none or it has expired.
func (all *forecasts) get(id, by string) *forecast {
	all.mu.Lock()
	defer all.mu.Unlock()
	f := all.last
	if f == nil || f.id != id || f.by != by || !f.ended.IsZero() && time.Since(f.ended) > forecastRetention {
		return nil
	}
	return new(*f)
}

// withLock calls f while holding the mutex.
func (all *forecasts) withLock(f func()) {
	all.mu.Lock()
	defer all.mu.Unlock()
	f()
}

// newestConfigNumber returns the number of the latest pushed configuration, or 0 if there is none.
func newestConfigNumber(status *api.Status) uint64 {
	if n := len(status.Configurations); n > 0 {
		return status.Configurations[n-1].Number
	}
	return 0
}

// configPage lists the pushed configurations and offers a form for a new one.
func (s *Server) configPage(v *visit) (page, error) {
	status, err := v.api.Status(v.Context())
	if err != nil {
		return page{}, err
	}
	return page{name: "config", title: "Configuration", here: "Cluster", main: presenter.ConfigurationsOf(v.clock, status)}, nil
}

// beginForecast starts an impact preview of the submitted configuration in the background, and redirects to
// its page.
func (s *Server) beginForecast(v *visit) (page, error) {
	back, err := time.ParseDuration(v.PostFormValue("since"))
	text := strings.ReplaceAll(v.PostFormValue("text"), "\r\n", "\n")
	if err != nil || back <= 0 || strings.TrimSpace(text) == "" {
		return problem(http.StatusBadRequest, "No configuration to preview", "Go back and paste the new configuration."), nil
	}
	status, err := v.api.Status(v.Context())
	if err != nil {
		return page{}, err
	}
	ctx, cancel := s.backgroundContext(v, forecastTimeout)
	f := &forecast{id: strings.ToLower(rand.Text()), by: v.who.Name, text: text, base: newestConfigNumber(status), cancel: cancel}
	var other *forecast
	s.forecasts.withLock(func() {
		if other = s.forecasts.last; other == nil || !other.ended.IsZero() {
			s.forecasts.last, other = f, nil
		}
	})
	if other != nil {
		if cancel(); other.by == v.who.Name {
			other.cancel()
			return problem(http.StatusConflict, "Your previous preview was still running", "It has been canceled. Go back and submit the new configuration again."), nil
		}
		return problem(http.StatusConflict, "This node is already running a preview for "+other.by, "Wait for it to finish, or use another node."), nil
	}
	s.o.Log.Info("operator", "method", "/v1/ConfigurationForecast", "by", v.who.Name)
	q, over := api.ForecastRequest{Text: text, Since: api.Time{Time: v.clock.Now.Add(-back)}}, make(chan struct{})
	if s.works.start(&Work{Act: "forecast", Over: true}, func() { defer close(over); s.runForecast(ctx, f, q) }) == "" {
		cancel()
		return problem(http.StatusServiceUnavailable, "This node is shutting down", "Open this page on another node."), nil
	}
	select {
	case <-over:
	case <-time.After(workWait):
	}
	return page{to: "/config/try/" + f.id}, nil
}

// runForecast replays mail for the preview f, and stores its progress and result there.
func (s *Server) runForecast(ctx context.Context, f *forecast, q api.ForecastRequest) {
	defer f.cancel()
	var result *api.Forecast
	err := errors.New("internal error; see the node’s log for details")
	_ = panics.Try(s.o.Log, "configuration preview", func() {
		result, err = s.o.Forecast(ctx, q, func(p *api.ForecastPart) error {
			s.forecasts.withLock(func() { f.reached = p.Reached.Time })
			return nil
		})
	})
	s.forecasts.withLock(func() { f.result, f.err, f.ended = result, err, time.Now() })
}

// forecastNotFound returns the error page for an unknown or expired preview.
func forecastNotFound() page {
	return problem(http.StatusNotFound, "Preview not found", "Each node keeps only its latest preview, for one hour, and shows it only to the user who started it. Submit the configuration again.")
}

// forecastPage shows the progress of an impact preview, or its result.
func (s *Server) forecastPage(v *visit) (page, error) {
	f := s.forecasts.get(v.PathValue("id"), v.who.Name)
	switch {
	case f == nil:
		return forecastNotFound(), nil
	case f.err != nil:
		lines := strings.Split(strings.ReplaceAll(f.err.Error(), "pushed:", "line "), "\n")
		main := presenter.Forecast{Headline: presenter.Of("Cannot preview this configuration"), Notes: append(lines, "Go back, correct the configuration and submit it again.")}
		return page{name: "forecast", title: "Configuration", here: "Cluster", main: main, live: true}, nil
	case f.result == nil:
		main := presenter.Forecast{Headline: presenter.Of("Replaying recorded mail"), Summary: "The preview continues if you leave this page."}
		if !f.reached.IsZero() {
			main.Summary = "Replayed up to " + v.clock.At(f.reached) + ". " + main.Summary
		}
		return page{name: "forecast", title: "Configuration", here: "Cluster", main: main, live: true, going: true}, nil
	}
	main := presenter.ForecastOf(v.clock, f.result)
	main.Push = v.URL.EscapedPath()
	return page{name: "forecast", title: main.Headline.String(), here: "Cluster", main: main, live: true}, nil
}

// pushConfig pushes a previewed configuration, unless another has been pushed since the preview started.
func (s *Server) pushConfig(v *visit) (page, error) {
	f := s.forecasts.get(v.PathValue("id"), v.who.Name)
	if f == nil || f.result == nil {
		return forecastNotFound(), nil
	}
	ctx, cancel := s.backgroundContext(v, pushTimeout)
	defer cancel()
	status, err := v.api.Status(ctx)
	if err != nil {
		return page{}, err
	}
	if newestConfigNumber(status) != f.base {
		return problem(http.StatusConflict, "The configuration has changed",
			fmt.Sprintf("Configuration %d was pushed after you started this preview.", newestConfigNumber(status)), "Your configuration was not pushed. Review the newer one, then preview yours again."), nil
	}
	within, _ := time.ParseDuration(v.PostFormValue("confirm")) // without a duration, no confirmation is required
	done, err := v.api.Push(ctx, api.PushRequest{Text: f.text, ConfirmSeconds: int64(within / time.Second)})
	if err != nil {
		return page{}, err
	}
	if done.Pushed.Number != 0 {
		s.cache.invalidate()
		return page{to: "/config"}, nil
	}
	var said []string
	for _, n := range done.Nodes {
		for _, line := range append(n.Said, n.Error) {
			if line != "" {
				said = append(said, n.Name+": "+strings.ReplaceAll(line, "pushed:", "line "))
			}
		}
	}
	return problem(http.StatusBadRequest, "The configuration was not pushed", said...), nil
}

// confirmConfig confirms or rolls back a pushed configuration.
func (s *Server) confirmConfig(v *visit) (page, error) {
	q := api.ConfirmRequest{Back: v.PostFormValue("back") != ""}
	if _, err := fmt.Sscan(v.PostFormValue("number"), &q.Number); err != nil {
		return noSuchPage(), nil
	}
	if _, err := v.api.Confirm(v.Context(), q); err != nil {
		return page{}, err
	}
	s.cache.invalidate()
	return page{to: "/config"}, nil
}
