package rollout

import (
	"context"

	"quorumta/internal/admin/api"
	"quorumta/internal/admin/rejectlog"
	"quorumta/internal/config"
	"quorumta/internal/security/login"
	"quorumta/internal/system/textfile"
	"quorumta/mail"
)

// New is like Open, but logs its error, and Reloadable, Preview, Attribute and RolledBack are optional.
//
// Deprecated: Use [Open].
func New(o Options, runs string) *Rollout {
	if o.Reloadable == nil {
		o.Reloadable = func(string) bool { return true }
	}
	if o.Preview == nil {
		o.Preview = func(ctx context.Context, text []byte) (*api.Forecast, float64, error) {
			f, err := o.Foretell(ctx, text)
			return f, 0, err
		}
	}
	if o.Attribute == nil {
		o.Attribute = func([]byte) (Attribution, error) { return attributeAll{}, nil }
	}
	if o.RolledBack == nil {
		o.RolledBack = o.TakenBack
	}
	r := &Rollout{o: o, reapply: make(chan struct{}, 1)}
	if err := r.readStarted(runs); err != nil {
		o.Log.Error("cannot read the configuration file", "error", err)
	}
	r.register()
	return r
}

// attributeAll attributes all failures to the configuration on trial.
type attributeAll struct{}

func (attributeAll) CausedRejection(context.Context, *rejectlog.Refusal) bool         { return true }
func (attributeAll) CausedLoginFailure(context.Context, []string, login.Attempt) bool { return true }
func (attributeAll) Close()                                                           {}

func (attributeAll) CausedDeliveryFailure(context.Context, mail.MessageID, string, string) bool {
	return true
}

// Beside returns the results of Compare and Describe for text.
//
// Deprecated: Use [Rollout.Compare] and [Rollout.Describe].
func (r *Rollout) Beside(text []byte) (current, proposed *config.File, diff string, err error) {
	c, err := r.Compare(text)
	if err != nil {
		return nil, nil, "", err
	}
	diff, _, err = r.Describe(text)
	return c.Running, c.Other, diff, err
}

// Refused counts a rejection that the caller has attributed to the configuration on trial.
//
// Deprecated: Use [Rollout.Rejected].
func (r *Rollout) Refused() {
	if m := r.counts.current.Load(); m != nil {
		m.add(outcomes{Refused: 1})
	}
}

// LastGood is like BeforeTrial, but reads the file.
//
// Deprecated: Use [BeforeTrial].
func LastGood(path string) ([]byte, error) {
	text, _ := textfile.Read(path) // loading the file reports the error
	return BeforeTrial(path, text)
}
