package console

import (
	"time"

	"quorumta/internal/admin/api"
	"quorumta/queue/search/words"
)

// Between parses the --since and --until flags. It returns nil for a flag that is empty.
func Between(since, until string, now time.Time) (from, to *api.Time, err error) {
	if since != "" {
		t, _, err := words.ParseTime(since, now)
		if err != nil {
			return nil, nil, UsageError{Text: "--since: " + err.Error()}
		}
		from = &api.Time{Time: t}
	}
	if until != "" {
		_, t, err := words.ParseTime(until, now)
		if err != nil {
			return nil, nil, UsageError{Text: "--until: " + err.Error()}
		}
		to = &api.Time{Time: t}
	}
	if from != nil && to != nil {
		if _, err := words.ParseLenient(`since:"`+since+`" until:"`+until+`"`, now); err != nil {
			return nil, nil, UsageError{Text: "--until: " + err.Error()}
		}
	}
	return from, to, nil
}

// At parses the --at flag. It returns nil if the flag is empty.
func At(text string, now time.Time) (*api.Time, error) {
	if text == "" {
		return nil, nil
	}
	t, _, err := words.ParseTime(text, now)
	if err != nil {
		return nil, UsageError{Text: "--at: " + err.Error()}
	}
	return &api.Time{Time: t}, nil
}
