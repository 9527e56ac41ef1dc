package admin

import (
	"context"

	"quorumta/internal/admin/api"
)

// Rates are the counts of what comes in, for the server; both fields are needed.
type Rates struct {
	List func(ctx context.Context, q api.RatesRequest) (*api.Rates, error)
	// Reset forgets, and returns how many counts.
	Reset func(ctx context.Context, rate, key string) (int, error)
}

// OfferRates lets the server answer about counts. It is called before Serve.
func (s *Server) OfferRates(r Rates) { s.rates = r }

func (s *Server) rateList(ctx context.Context, q *api.RatesRequest) (*api.Rates, error) {
	if q.Limit < 0 || q.Limit > most {
		return nil, invalid("the limit must be between 1 and %d", most)
	}
	if q.Limit == 0 {
		q.Limit = 100
	}
	return s.rates.List(ctx, *q)
}

func (s *Server) rateReset(ctx context.Context, q *api.RateResetRequest) (*api.Done, error) {
	if attributed(ctx, q.By) == "" {
		return nil, invalid("the request must name a user in the by field, for the audit log")
	}
	if q.Key == "" {
		return nil, invalid("specify the key whose counters to reset; run quorumta rate list to see the current keys")
	}
	return partly(s.rates.Reset(ctx, q.Rate, q.Key))
}
