package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"unicode"

	"quorumta/admin/api"
	"quorumta/internal/textutil"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/state"
)

// SuppressionKeyPrefix starts the keys of suppressions, which are shared entries so that all nodes see them. The
// application, a slash and the normalized address follow.
const SuppressionKeyPrefix = "suppressed/"

// SuppressionValue is the stored value of a suppression, as JSON.
type SuppressionValue struct {
	Address string `json:"address"`
	EventID string `json:"event_id,omitempty"`
}

// TrimInvisible removes spaces and invisible characters from both ends of an address, such as the byte-order mark
// in the first row of a CSV file.
func TrimInvisible(address string) string {
	return strings.TrimFunc(address, func(r rune) bool { return r == ' ' || unicode.Is(unicode.Cf, r) })
}

// splitSuppressionKey returns the application and the normalized address in a key.
func splitSuppressionKey(key string) (application, address string) {
	application, address, _ = strings.Cut(strings.TrimPrefix(key, SuppressionKeyPrefix), "/")
	return application, address
}

// suppressionList lists and removes suppressions.
type suppressionList struct {
	queue *queue.Queue
}

// findSuppressions returns the entries of the selected suppressions that the caller may see, sorted by key.
func (s *suppressionList) findSuppressions(ctx context.Context, f *api.SuppressionFilter) ([]state.Entry, error) {
	addresses, err := parseResendRecipients(f.Addresses)
	err = cmp.Or(err, checkFilter("domain", f.Domain, textutil.CheckLiteralDomain), checkFilter("application", f.App, textutil.CheckLiteralApplication))
	if err != nil {
		return nil, err
	}
	s.queue.AwaitSettledEntries(ctx)
	if !s.queue.EntriesLoaded() {
		return nil, queue.ErrEntriesUnknown
	}
	visible := slices.DeleteFunc(slices.Clone(s.queue.ListEntries(SuppressionKeyPrefix)), func(entry state.Entry) bool {
		application, _ := splitSuppressionKey(entry.Key)
		return !callerScope(ctx).Has(application)
	})
	named := map[string]bool{}
	for _, a := range addresses {
		named[a.Key()] = true
		isSuppressed := func(entry state.Entry) bool { return strings.HasSuffix(entry.Key, "/"+a.Key()) }
		// An address that looks like a pattern is accepted only if it is suppressed literally.
		if textutil.CheckLiteralName(a.String()) != nil && !slices.ContainsFunc(visible, isSuppressed) {
			return nil, invalidArgumentf("%s is not suppressed, and patterns are not supported; give a whole address, or use --domain %s", a, a.Domain)
		}
	}
	domain := mail.Fold(f.Domain)
	return slices.DeleteFunc(visible, func(entry state.Entry) bool {
		application, address := splitSuppressionKey(entry.Key)
		return (f.App != "" && !strings.EqualFold(application, f.App)) ||
			(len(named) > 0 && !named[TrimInvisible(address)]) ||
			(f.Domain != "" && mail.Fold(address[strings.LastIndexByte(address, '@')+1:]) != domain) ||
			(f.Since != nil && entry.At.Before(f.Since.Time)) ||
			(f.Until != nil && !entry.At.Before(f.Until.Time))
	}), nil
}

// listSuppressions returns a page of the selected suppressions.
func (s *suppressionList) listSuppressions(ctx context.Context, q *api.SuppressionListRequest) (*api.Suppressions, error) {
	entries, err := s.findSuppressions(ctx, &q.SuppressionFilter)
	if err != nil {
		return nil, err
	}
	entries = slices.DeleteFunc(entries, func(n state.Entry) bool { return n.Key <= q.Cursor })
	out := &api.Suppressions{Suppressions: []api.AppSuppression{}, Stale: s.queue.LeaderlessShards()}
	if len(entries) > maxPageLimit {
		entries = entries[:maxPageLimit]
		out.Cursor = entries[maxPageLimit-1].Key
	}
	for _, n := range entries {
		application, address := splitSuppressionKey(n.Key)
		value := SuppressionValue{Address: address}
		_ = json.Unmarshal([]byte(n.Value), &value) // it only restores the original spelling
		out.Suppressions = append(out.Suppressions, api.AppSuppression{App: application,
			Address: value.Address, Reason: n.Reason, Since: api.Time{Time: n.At}, Until: optionalTime(n.Until)})
	}
	return out, nil
}

// removeSuppressions removes the selected suppressions.
func (s *suppressionList) removeSuppressions(ctx context.Context, q *api.SuppressionRemoveRequest) (*api.Result, error) {
	by := actorName(ctx, q.By)
	switch {
	case by == "":
		return nil, invalidArgumentf("the request must name a user in its \"by\" field, for the audit log")
	case q.Empty() && !q.All:
		return nil, invalidArgumentf("no suppressions selected; give addresses or a filter, or set \"all\" to select every suppression")
	}
	entries, err := s.findSuppressions(ctx, &q.SuppressionFilter)
	if err != nil {
		return nil, err
	}
	done := &api.Result{DryRun: q.DryRun}
	if len(entries) == 0 && len(s.queue.LeaderlessShards()) > 0 {
		return nil, queue.ErrEntriesUnknown
	}
	if len(entries) == 0 {
		done.Warn("no suppression matches")
	}
	if q.DryRun {
		done.AddChanged(len(entries))
		return done, nil
	}
	return partialResult(done, changeEach(done, entries, func(n state.Entry) error { return s.queue.DeleteEntry(ctx, n.Key, by, q.Reason) }))
}
