package admin

import (
	"cmp"
	"context"
	"errors"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/internal/textutil"
	"quorumta/policy"
	"quorumta/queue/query"
	"quorumta/queue/search/syntax"
)

// callerScope returns the applications whose mail the caller may see and change, or nil for all. Every selection and
// every search of messages is restricted to it.
func callerScope(ctx context.Context) *syntax.Scope {
	scope, _ := ctx.Value(scopeKey{}).(*syntax.Scope)
	return scope
}

// scopedSelection converts a request's selection to the queue's, restricted to the caller's scope.
func scopedSelection(ctx context.Context, q api.Selection) (query.Selection, error) {
	selected, err := ParseSelection(q, time.Now())
	if err != nil {
		return selected, invalidArgumentf("%s", errorText(err))
	}
	selected.Scope = callerScope(ctx)
	return selected, checkExpression(ctx, q.If)
}

// checkExpression returns an error if a caller who is not an admin has sent an expression that can read more than
// the message. The shards' leaders evaluate it with the configuration's secrets in scope, and may run an older
// version, so it must not leave this node unchecked.
func checkExpression(ctx context.Context, expr string) error {
	if expr == "" || callerOf(ctx).HasRole(string(control.RoleAdmin)) {
		return nil
	}
	err := policy.CheckMessageOnly(expr)
	if _, readsBeyondMessage := errors.AsType[*policy.NonMessageVariableError](err); readsBeyondMessage {
		return permissionDeniedf(`%v, which requires the "admin" role; use only the variables of the message`, err)
	}
	if err != nil {
		return invalidArgumentf("invalid filter expression %q: %v", expr, err)
	}
	return nil
}

// mayReadSecrets reports whether a request has an expression that only an admin may use. Its errors quote values.
func mayReadSecrets(request any) bool {
	q, ok := request.(interface{ Expression() string })
	if !ok || q.Expression() == "" {
		return false
	}
	_, readsBeyondMessage := errors.AsType[*policy.NonMessageVariableError](policy.CheckMessageOnly(q.Expression()))
	return readsBeyondMessage
}

// checkFilter returns an invalid-argument error if check refuses the value of a filter.
func checkFilter(filter, value string, check func(string) error) error {
	if err := check(value); err != nil {
		return invalidArgumentf("cannot select the %s %q: %v", filter, value, err)
	}
	return nil
}

// ParseSelection validates a selection and converts it to the queue's. Times in its query are relative to now.
func ParseSelection(q api.Selection, now time.Time) (query.Selection, error) {
	s := query.Selection{
		State: q.State, Domain: q.Domain, Sender: q.Sender, OlderThan: q.OlderThan,
		Restored: q.Restored, If: q.If, Login: q.Login, EncryptionKey: q.EncryptionKey,
	}
	if err := cmp.Or(
		checkFilter("domain", q.Domain, textutil.CheckLiteralDomain), checkFilter("sender", q.Sender, textutil.CheckLiteralName),
		checkFilter("login", q.Login, textutil.CheckLiteralLogin), checkFilter("application", q.App, textutil.CheckLiteralApplication),
	); err != nil {
		return s, errors.New(errorText(err))
	}
	if q.Query != "" {
		location, err := parseZone(q.Zone)
		if err != nil {
			return s, err
		}
		query, err := syntax.ParseLenient(q.Query, now.In(location))
		if err != nil {
			return s, err
		}
		if query.OnlyRejected() {
			return s, errors.New("discarded or rejected mail is not in the queue; use quorumta search to find it")
		}
		s.Query = &query
	}
	if err := s.Validate(); err != nil || q.App == "" {
		return s, err
	}
	app, err := syntax.ApplicationTerm(q.App)
	s.Query = cmp.Or(s.Query, &syntax.Query{})
	s.Query.Terms = append(s.Query.Terms, app)
	return s, err
}
