package console

import (
	"time"

	"quorumta/internal/admin/api"
	"quorumta/queue/search/words"
)

// Between reads --since and --until; nil for one that is not given.
func Between(since, until string, now time.Time) (from, to *api.Time, err error) {
	if since != "" {
		t, _, err := words.Moment(since, now)
		if err != nil {
			return nil, nil, UsageError{Text: "--since: " + err.Error()}
		}
		from = &api.Time{Time: t}
	}
	if until != "" {
		_, t, err := words.Moment(until, now)
		if err != nil {
			return nil, nil, UsageError{Text: "--until: " + err.Error()}
		}
		to = &api.Time{Time: t}
	}
	return from, to, nil
}

// At reads --at; nil where it is not given.
func At(text string, now time.Time) (*api.Time, error) {
	if text == "" {
		return nil, nil
	}
	t, _, err := words.Moment(text, now)
	if err != nil {
		return nil, UsageError{Text: "--at: " + err.Error()}
	}
	return &api.Time{Time: t}, nil
}
