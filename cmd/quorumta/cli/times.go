package cli

import (
	"time"

	"quorumta/admin/api"
	"quorumta/internal/timeutil"
	"quorumta/queue/search/syntax"
)

// ParseTimeRange parses the --since and --until flags. It returns nil for a flag that is empty.
func ParseTimeRange(since, until string, now time.Time) (from, to *api.Time, err error) {
	if since != "" {
		t, _, err := syntax.ParseTime(since, now)
		if err != nil {
			return nil, nil, UsageError{Text: "--since: " + err.Error()}
		}
		from = &api.Time{Time: t}
	}
	if until != "" {
		_, t, err := syntax.ParseTime(until, now)
		if err != nil {
			return nil, nil, UsageError{Text: "--until: " + err.Error()}
		}
		to = &api.Time{Time: t}
	}
	if from != nil && to != nil {
		if _, err := syntax.ParseLenient(`since:"`+since+`" until:"`+until+`"`, now); err != nil {
			return nil, nil, UsageError{Text: "--until: " + err.Error()}
		}
	}
	return from, to, nil
}

// ParseAtFlag parses the --at flag. It returns nil if the flag is empty.
func ParseAtFlag(text string, now time.Time) (*api.Time, error) {
	if text == "" {
		return nil, nil
	}
	t, _, err := syntax.ParseTime(text, now)
	if err != nil {
		return nil, UsageError{Text: "--at: " + err.Error()}
	}
	return &api.Time{Time: t}, nil
}

// ParseLifetime parses the --for flag, which must be at least one second.
func ParseLifetime(text string) (time.Duration, error) {
	lifetime, err := timeutil.ParseDuration(text)
	if err != nil {
		return 0, UsageError{Text: "--for " + text + ": " + err.Error()}
	}
	if lifetime < time.Second {
		return 0, UsageError{Text: "--for " + text + ": the validity period must be at least 1s"}
	}
	return lifetime, nil
}
