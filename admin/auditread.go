package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/audit"
	"quorumta/queue/query"
)

// listAudit returns the audit records that match the request, newest first.
func (s *Auditor) listAudit(ctx context.Context, q *api.AuditRequest) (*api.AuditResponse, error) {
	return s.findAuditRecords(ctx, q, audit.Classes, func(*audit.Record) (bool, error) { return true, nil })
}

// findAuditRecords is like listAudit, but returns only the records of the permitted classes that visible accepts.
func (s *Auditor) findAuditRecords(
	ctx context.Context, q *api.AuditRequest, permitted []audit.Class, visible func(*audit.Record) (bool, error),
) (*api.AuditResponse, error) {
	if q.Limit < 0 || q.Limit > maxPageLimit {
		return nil, invalidArgumentf("the limit must be between 1 and %d", maxPageLimit)
	}
	classes, err := selectClasses(q.Classes, permitted)
	out := &api.AuditResponse{Records: []api.AuditRecord{}}
	if err != nil || len(classes) == 0 {
		return out, err
	}
	terms := s.newAuditTerms(ctx, q.Query)
	filter := audit.Filter{Since: timeOrZero(q.Since), Until: timeOrZero(q.Until), Classes: classes}
	missing := s.trail.Each(ctx, filter, func(a *audit.Record) bool {
		record := toAPIRecord(a)
		ok := false
		if !terms.match(&record) {
			return true
		}
		ok, err = visible(a)
		if !ok {
			return err == nil
		}
		if n := len(out.Records); n >= cmp.Or(q.Limit, 100) && !a.At.Equal(out.Records[n-1].At.Time) { // the next page is requested by time, so never split equal times
			out.More = true
			return false
		}
		out.Records = append(out.Records, record)
		return true
	})
	out.Missing = terms.missing
	if missing != "" {
		out.Missing = append(out.Missing, missing)
	}
	return out, err
}

// selectClasses returns the permitted classes that a request names, or all of them if it names none.
func selectClasses(names []string, permitted []audit.Class) ([]audit.Class, error) {
	for _, name := range names {
		if !slices.Contains(audit.Classes, audit.Class(name)) {
			return nil, invalidArgumentf("unknown class of audit records %q; use one of %s", name, strings.Trim(fmt.Sprint(audit.Classes), "[]"))
		}
	}
	return slices.DeleteFunc(slices.Clone(permitted), func(c audit.Class) bool { return len(names) > 0 && !slices.Contains(names, string(c)) }), nil
}

// toAPIRecord converts an audit record to its API form.
func toAPIRecord(a *audit.Record) api.AuditRecord {
	out := api.AuditRecord{
		Number: a.Number, Class: string(a.Class), At: api.Time{Time: a.At}, Until: optionalTime(a.Until), Node: a.Node, By: a.By,
		Action: a.Action, Arguments: a.Arguments, Reason: a.Reason, Affected: a.Affected, Count: a.Count, Repeats: a.Repeats,
		Error: a.Error, OutcomeUnknown: a.OutcomeUnknown, Matched: a.Matched, UnknownCount: a.UnknownCount, Warnings: a.Warnings,
	}
	for _, reason := range slices.Sorted(maps.Keys(a.Skipped)) {
		out.Skipped = append(out.Skipped, api.SkipGroup{Reason: reason, Count: a.Skipped[reason]})
	}
	return out
}

// followAudit returns the audit records after the request's cursor, in order. If there are none, it waits up to the
// requested time.
func (s *Auditor) followAudit(ctx context.Context, q *api.AuditFollowRequest) (*api.AuditFeed, error) {
	cursor, err := audit.ParseCursor(q.Cursor)
	switch {
	case err != nil:
		return nil, invalidArgumentf("%v", err)
	case s.node.Map().FormatVersion == 0: // a new cluster chooses its format version within seconds
		return nil, query.ErrNoMap
	}
	deadline := time.Now().Add(time.Duration(min(q.WaitSeconds, int(maxEventWait/time.Second))) * time.Second)
	for {
		list, missing, err := s.trail.RecordsAfter(ctx, cursor)
		if errors.Is(err, audit.ErrForeignCursor) {
			return nil, failedPreconditionf("%v", err)
		}
		if err != nil {
			return nil, err
		}
		if len(list) > 0 || !time.Now().Before(deadline) {
			out := &api.AuditFeed{Records: []api.AuditRecord{}, Cursor: q.Cursor, Missing: missing}
			for i := range list {
				record := toAPIRecord(&list[i].Record)
				record.Cursor = list[i].Cursor.String()
				record.Gap = list[i].Gap
				out.Records = append(out.Records, record)
				out.Cursor = record.Cursor
			}
			return out, nil
		}
		select {
		case <-time.After(eventPollInterval):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// timeOrZero returns the time in t, or the zero time if t is nil. It is the inverse of optionalTime.
func timeOrZero(t *api.Time) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.Time
}
