package query

import (
	"time"

	"quorumta/queue/state"
)

// Matcher reports whether a selection matches a message that has no history beyond its acceptance.
type Matcher func(*state.Message) (bool, error)

// NewMatcher returns the Matcher for s.
func (client *Client) NewMatcher(s Selection) (Matcher, error) {
	matches, err := client.compile(s, time.Now())
	if err != nil {
		return nil, err
	}
	return func(m *state.Message) (bool, error) {
		return matches(m, func() []state.Record { return []state.Record{{At: m.At, Event: &m.Accepted}} })
	}, nil
}
