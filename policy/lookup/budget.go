package lookup

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// errBudgetSpent is the result of a query that a Budget has withheld.
var errBudgetSpent = errors.New("the limit on queries has been reached")

// Budget limits the total number of queries that some short-lived tables send. It is safe for concurrent use. A nil
// Budget is unlimited.
type Budget struct {
	limit     int64
	requested atomic.Int64
}

// NewBudget returns a Budget of this many queries.
func NewBudget(queries int) *Budget { return &Budget{limit: int64(queries)} }

// DeniedQueries returns the number of queries that have failed because the budget was spent.
func (b *Budget) DeniedQueries() int64 {
	if b == nil {
		return 0
	}
	return max(0, b.requested.Load()-b.limit)
}

// Restrict returns o for a table that draws on the budget, and therefore caches every result.
func (b *Budget) Restrict(o Options) Options {
	if b == nil {
		return o
	}
	o.Source = budgetedSource{o.Source, b}
	o.CacheTTL = time.Hour
	o.NegativeTTL = time.Hour
	return o
}

// budgetedSource is a Source that fails once its budget is spent.
type budgetedSource struct {
	Source
	budget *Budget
}

// Lookup implements Source.
func (s budgetedSource) Lookup(ctx context.Context, key string) ([]string, error) {
	if s.budget.requested.Add(1) > s.budget.limit {
		return nil, MarkQueryError(errBudgetSpent) // a backoff would hide later queries from DeniedQueries
	}
	return s.Source.Lookup(ctx, key)
}
