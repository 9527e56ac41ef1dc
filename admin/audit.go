package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"

	"quorumta/admin/api"
	"quorumta/admin/audit"
	"quorumta/cluster/control"
)

// maxLoggedRequestBytes is the maximum number of bytes of a request that are logged.
const maxLoggedRequestBytes = 1000

// Commands that the code refers to.
const (
	countCommand    = "queue count"
	webLoginCommand = "login"
)

// auditRequest logs a request and its outcome and adds it to the audit log, as far as its procedure requires.
func (s *Server) auditRequest(ctx context.Context, p *procedure, request, response any, err error) {
	// A procedure without a class is not audited. The caller can also exempt reads and dry runs.
	if (!p.logged && p.class == "") || s.log == nil || ((p.class == audit.Read || isDryRun(request)) && api.IsUnaudited(ctx)) {
		return
	}
	changesState := p.changesState(request)
	outcomeUnknown := changesState && mayTakeEffect(err)
	if redactable, ok := request.(interface{ Redacted() any }); ok {
		request = redactable.Redacted()
	}
	text, _ := json.Marshal(request) // on failure the request is left out of the record
	record := describeRequest(p, text)
	record.By = actorName(ctx, record.By)
	attributes := []any{"method", p.path(), "by", record.By, "request", string(text[:min(len(text), maxLoggedRequestBytes)])}
	if err != nil {
		attributes = append(attributes, "error", err.Error())
		record.Error = errorText(err)
		record.OutcomeUnknown = outcomeUnknown
	}
	result, _ := response.(*api.Result)
	if outcomeUnknown || (result != nil && result.OutcomeUnknown) {
		attributes = append(attributes, "outcome", "unknown")
	}
	if p.logged {
		s.log.InfoContext(ctx, "operator", attributes...)
	}
	switch {
	case isDryRun(request): // it lists the messages that it would change
		record.Class = audit.Read
		record.Action = "preview " + record.Action
	case p.class == "", p.isChange && !changesState, record.Action == countCommand && record.Arguments == "": // the total reveals no message
		return
	case err == nil || result != nil:
		addResult(&record, response)
	}
	if connect.CodeOf(err) == connect.CodePermissionDenied {
		record.Class = audit.Denied
	} else if record.Error != "" && mayReadSecrets(request) {
		record.Error = "the request failed; the error is omitted because the filter expression may have put a secret into it"
	}
	record.Applications = s.confiningApplications(ctx, request)
	s.Audit(ctx, record)
}

// auditCredentials records that a certificate or token is in use on the admin port.
func (s *Server) auditCredentials(r *http.Request, client caller) {
	if s.records.Audit != nil {
		host, _, _ := net.SplitHostPort(r.RemoteAddr) // the server has set it
		s.records.Audit.SubmitOnce(audit.Record{Class: audit.Login, By: client.name, Action: audit.ActionConnect, Arguments: "admin port; from " + host})
	}
}

// RecordLogin adds a login to the web UI, a failed one or a logout to the audit log.
func (s *Server) RecordLogin(l api.WebLogin) {
	a := audit.Record{Class: audit.Login, By: l.User, Action: webLoginCommand, Arguments: "web UI; " + l.Method + "; from " + l.Client, Error: l.Error}
	switch {
	case s.records.Audit == nil:
		return
	case l.Continuous:
		a.Action = audit.ActionConnect
		s.records.Audit.SubmitOnce(a)
		return
	case l.Logout:
		a.Action = "logout"
		a.Arguments = "web UI; from " + l.Client
	case l.Error != "":
		a.Class = audit.FailedLogin
	}
	s.records.Audit.Submit(a)
}

// RecordRead adds a read that the web UI has served without a request of its own to the audit log.
func (s *Server) RecordRead(ctx context.Context, user, command, query string) {
	a := audit.Record{Class: audit.Read, By: user, Action: command}
	if query != "" {
		a.Arguments = formatField("query", query)
	}
	s.Audit(ctx, a)
}

// maxDeniedRequestBytes is the maximum number of bytes of a denied request that are read for its audit record.
const maxDeniedRequestBytes = 16 << 10

// auditDenied adds a request for which the caller lacks the role to the audit log. It includes the details
// only for operator actions, because an admin's requests may contain secrets.
func (s *Server) auditDenied(r *http.Request, client caller, required control.Role) {
	p := procedureAt(r.URL.Path)
	var request []byte
	body := io.LimitReader(r.Body, maxDeniedRequestBytes)
	if required == control.RoleOperator {
		request, _ = io.ReadAll(body) // a partial request yields no details
	}
	a := describeRequest(p, request)
	if isRollback(p, body) {
		a.Action = "cluster config back"
	}
	if p.name == string(api.ProcQueueAction) && !slices.Contains([]string{"queue hold", "queue release", "queue retry", "queue remove"}, a.Action) {
		a.Action = "queue"
	}
	if p.name == string(api.ProcAccessGrant) { // only the request tells a token from a certificate
		a.Action = "grant access"
	}
	role := api.RoleName(string(required))
	if len(client.Applications(string(required))) > 0 {
		role = "unlimited " + role
	}
	s.Audit(r.Context(), audit.NewDenialRecord(a, client.name, role))
}

// isRollback reports whether a request rolls back a configuration. It reads body only for the procedures that can.
func isRollback(p *procedure, body io.Reader) bool {
	switch p.name {
	case string(api.ProcConfigurationPush):
		var q api.PushRequest
		return json.NewDecoder(body).Decode(&q) == nil && q.Number != 0
	case string(api.ProcConfigurationConfirm):
		var q api.ConfirmRequest
		return json.NewDecoder(body).Decode(&q) == nil && q.Rollback
	}
	return false
}

// RecordDenial adds an action that the web UI has denied to the audit log. role is the required role, and
// target may be "".
func (s *Server) RecordDenial(ctx context.Context, user, command, target, role string) {
	a := audit.Record{Action: command, Arguments: "in the web UI"}
	if target != "" {
		a.Affected = []string{target}
	}
	s.Audit(ctx, audit.NewDenialRecord(a, user, role))
}

// Audit adds a record to the audit log, if there is one. The request need not have come through this API. A read does
// not wait for the other nodes.
func (s *Server) Audit(ctx context.Context, a audit.Record) {
	if s.records.Audit == nil {
		return
	}
	if a.Class == audit.Read {
		s.records.Audit.Submit(a)
	} else {
		s.records.Audit.Add(ctx, a)
	}
}

// BatchRecords returns a context in which in-process requests that differ only in their message share an audit
// record. The caller must call end after the last one.
func (s *Server) BatchRecords(ctx context.Context) (batch context.Context, end func()) {
	if s.records.Audit == nil {
		return ctx, func() {}
	}
	return s.records.Audit.Batch(ctx)
}

// pagingKeys are the keys of a read that do not change what it is about. Without them, all pages of a result and
// every refresh form one group in the audit log.
var pagingKeys = []string{"cursor", "limit", "zone", "wait_seconds", "waits", "routes"}

// describeRequest converts a procedure and its JSON request into an audit record, worded like the
// corresponding command.
func describeRequest(p *procedure, request []byte) audit.Record {
	var fields map[string]any
	_ = json.Unmarshal(request, &fields) // the caller has just encoded it
	takeField := func(key string) string {
		text, _ := fields[key].(string)
		delete(fields, key)
		return text
	}
	a := audit.Record{Class: p.class, Action: cmp.Or(p.command, p.name)}
	subjectKeys := []string{"id", "node", "name"}
	if p.class == audit.Read { // "by" names a grouping here, not a user
		maps.DeleteFunc(fields, func(key string, value any) bool { return value == "" || slices.Contains(pagingKeys, key) })
	} else {
		a.By = takeField("by")
		a.Reason = takeField("why")
	}
	switch p.name {
	case string(api.ProcQueueAction):
		a.Action = "queue " + takeField("act")
	case string(api.ProcSiteSuspend):
		if fields["end"] == true {
			a.Action = "site resume"
		}
		delete(fields, "end")
	case string(api.ProcQueueResendAll), string(api.ProcDeadLetterDismiss): // the result names the messages
		delete(fields, "among")
		delete(fields, "list_ids")
	case string(api.ProcQueueImport):
		delete(fields, "original") // or the messages of one import could not share a record
	case string(api.ProcSiteReroute):
		subjectKeys = []string{"domain"}
	case string(api.ProcTranscriptShow), string(api.ProcTranscriptStop):
		subjectKeys = []string{"capture"}
		delete(fields, "cursor")
	case string(api.ProcDeliveryTest):
		subjectKeys = []string{"address"}
	case string(api.ProcRateReset):
		subjectKeys = []string{"key"}
	case string(api.ProcAccessGrant), string(api.ProcCARotate):
		if takeField("key") == "" && p.name == string(api.ProcAccessGrant) {
			a.Action = "cluster token"
		}
	}
	for _, key := range subjectKeys {
		if name := takeField(key); name != "" {
			a.Affected = append(a.Affected, name)
		}
	}
	var rest []string
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		rest = append(rest, formatField(key, fields[key]))
	}
	a.Arguments = strings.Join(rest, "; ")
	return a
}

// formatField formats a JSON key and its value for the audit log.
func formatField(key string, value any) string {
	n, _ := value.(float64)
	switch {
	case value == true:
		return strings.ReplaceAll(key, "_", " ")
	case key == "subject":
		return "type " + formatValue(value)
	case key == "role":
		return "role " + api.RoleName(formatValue(value))
	case key == "until":
		if t, err := time.Parse(time.RFC3339, formatValue(value)); err == nil {
			return "until " + t.UTC().Format("2006-01-02 15:04 UTC")
		}
	case key == "older_than":
		return "older than " + time.Duration(n).String()
	case key == "confirm_seconds":
		return "to be confirmed within " + (time.Duration(n) * time.Second).String()
	case key == "life_seconds":
		return "for " + (time.Duration(n) * time.Second).String()
	}
	return strings.ReplaceAll(key, "_", " ") + " " + formatValue(value)
}

// formatValue formats a decoded JSON value as plain text.
func formatValue(value any) string {
	var parts []string
	switch v := value.(type) {
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	case []any:
		for _, item := range v {
			parts = append(parts, formatValue(item))
		}
		return strings.Join(parts, ", ")
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			parts = append(parts, formatField(key, v[key]))
		}
		return strings.Join(parts, " ")
	}
	return fmt.Sprint(value)
}

// addResult adds the outcome in a response to an audit record. It ignores most response types, because they
// may contain secrets.
func addResult(a *audit.Record, response any) {
	a.Count = len(a.Affected)
	switch response := response.(type) {
	case *api.Result:
		addCounts(a, response)
	case *api.ReloadResponse:
		a.Error = response.EncryptionError
	case *api.Transcript:
		a.Affected = []string{response.ID}
		a.Count = 1
	case *api.DeliveryTest:
		if m := response.Message; m != nil && m.ID != "" {
			a.Affected = append(a.Affected, string(m.ID))
		} else if m != nil {
			a.Error = m.Error
			a.OutcomeUnknown = m.Result == api.TestUnknown
		}
	case *api.ResendResponse:
		a.Affected = append(a.Affected, string(response.ID))
	case *api.UnconfirmedPush:
		a.Affected = []string{"configuration " + strconv.FormatUint(response.Number, 10)}
		a.Arguments = ""
		if response.RollbackReason != "" {
			// The stored name of "cluster config rollback".
			a.Action = "cluster config back"
		}
	case *api.PushResponse:
		if n := response.Pushed.Number; n > 0 {
			a.Affected = []string{"configuration " + strconv.FormatUint(n, 10)}
		} else {
			a.Error = "the configuration failed validation on a node"
		}
	}
}

// addCounts adds the result of a command to its audit record. Count stays the number of named items, if any,
// provided that something has changed.
func addCounts(a *audit.Record, result *api.Result) {
	if len(a.Affected) == 0 || result.Changed == 0 {
		a.Count = result.Changed
	}
	if len(a.Affected) == 0 {
		for _, id := range result.IDs {
			a.Affected = append(a.Affected, string(id))
		}
	}
	a.Matched = result.Matched
	a.UnknownCount = result.UnknownCount
	a.Warnings = result.Warnings
	failures := slices.Concat(result.BounceErrors, result.ImportErrors)
	if result.Error != "" {
		failures = append(failures, result.Error)
	}
	a.Error = cmp.Or(a.Error, strings.Join(failures, "; "))
	a.OutcomeUnknown = a.OutcomeUnknown || result.OutcomeUnknown
	for _, s := range result.Skipped {
		if a.Skipped == nil {
			a.Skipped = map[string]int{}
		}
		a.Skipped[s.Reason] = s.Count
	}
}
