package queue

import "quorumta/queue/query"

// NewMatcher returns a function that applies a selection to mail that is not yet in q.
func NewMatcher(q *Queue, s query.Selection) (query.Matcher, error) { return q.queries.NewMatcher(s) }
