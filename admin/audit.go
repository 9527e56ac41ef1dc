package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect/v2"

	"quorumta/admin/api"
	"quorumta/admin/audit"
	"quorumta/admin/rejectlog"
	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/queue"
)

// maxLoggedRequestBytes is the maximum number of bytes of a request that are logged.
const maxLoggedRequestBytes = 1000

// webLoginCommand is the action of a login to the web UI.
const webLoginCommand = "login"

// Auditor records requests, logins and denials, and reads the audit log.
type Auditor struct {
	node  *cluster.Node
	queue *queue.Queue
	trail *audit.Trail
	// rejections gets the failed logins.
	rejections *rejectlog.Log
	messages   *messageReader
	wording    api.Wording
	log        *slog.Logger
}

// auditRequest logs a request and its outcome and adds it to the audit log, as far as its procedure requires.
func (s *Auditor) auditRequest(ctx context.Context, p *procedure, request, response any, err error) {
	// A procedure without a class is not audited. The caller can also exempt reads and dry runs.
	if (!p.logged && p.class == "") || ((p.class == audit.Read || isDryRun(request)) && api.IsUnaudited(ctx)) {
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
	if q, ok := request.(*api.SuspendRequest); ok && q.Subject == "application" && callerScope(ctx) != nil {
		record.Action = pauseCommands[record.Action]
	}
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
	case p.class == "", p.isChange && !changesState, p.needsArguments && record.Arguments == "":
		return
	case err == nil || result != nil:
		record.Count = len(record.Affected)
		if p.addOutcome != nil {
			p.addOutcome(&record, response)
		}
	}
	if connect.CodeOf(err) == connect.CodePermissionDenied {
		record.Class = audit.Denied
	} else if record.Error != "" && mayReadSecrets(request) {
		record.Error = "the request failed; the error is omitted because the filter expression may have put a secret into it"
	}
	if record.Applications == nil {
		record.Applications = s.confiningApplications(ctx, request)
	}
	s.Audit(ctx, record)
}

// auditCredentials records that a certificate or token is in use on the admin port.
func (s *Auditor) auditCredentials(r *http.Request, client caller) {
	host, _, _ := net.SplitHostPort(r.RemoteAddr) // the server has set it
	s.trail.SubmitOnce(audit.Record{Class: audit.Login, By: client.name, Action: audit.ActionConnect, Arguments: "admin port; from " + host})
}

// RecordLogin adds a login to the web UI, a failed one or a logout to the audit log.
func (s *Auditor) RecordLogin(l api.WebLogin) {
	a := audit.Record{Class: audit.Login, By: l.User, Action: webLoginCommand, Arguments: "web UI; " + l.Method + "; from " + l.Client, Error: l.Error}
	switch {
	case l.Continuous:
		a.Action = audit.ActionConnect
		s.trail.SubmitOnce(a)
		return
	case l.Logout:
		a.Action = "logout"
		a.Arguments = "web UI; from " + l.Client
	case l.Error != "":
		a.Class = audit.FailedLogin
	}
	s.trail.Submit(a)
}

// RecordRead adds a read that the web UI has served without a request of its own to the audit log.
func (s *Auditor) RecordRead(ctx context.Context, user, command, query string) {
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
func (s *Auditor) auditDenied(r *http.Request, client caller, required control.Role) {
	p := procedureAt(r.URL.Path)
	var request []byte
	body := io.LimitReader(r.Body, maxDeniedRequestBytes)
	if required == control.RoleOperator {
		request, _ = io.ReadAll(body) // a partial request yields no details
	}
	a := describeRequest(p, request)
	if p.nameDenied != nil {
		a.Action = p.nameDenied(a.Action, body)
	}
	role := api.RoleName(string(required))
	if len(client.Applications(string(required))) > 0 {
		role = "unlimited " + role
	}
	s.Audit(r.Context(), audit.NewDenialRecord(a, client.name, role))
}

// RecordDenial adds an action that the web UI has denied to the audit log. role is the required role, and
// target may be "".
func (s *Auditor) RecordDenial(ctx context.Context, user, command, target, role string) {
	a := audit.Record{Action: command, Arguments: "in the web UI"}
	if target != "" {
		a.Affected = []string{target}
	}
	s.Audit(ctx, audit.NewDenialRecord(a, user, role))
}

// Audit adds a record to the audit log. The request need not have come through this API. A read does
// not wait for the other nodes.
func (s *Auditor) Audit(ctx context.Context, a audit.Record) {
	if a.Class == audit.Read {
		s.trail.Submit(a)
	} else {
		s.trail.Add(ctx, a)
	}
}

// BatchRecords returns a context in which in-process requests that differ only in their message share an audit
// record. The caller must call end after the last one.
func (s *Auditor) BatchRecords(ctx context.Context) (batch context.Context, end func()) {
	return s.trail.Batch(ctx)
}

// pagingKeys are the keys of a read that do not change what it is about. Without them, all pages of a result and
// every refresh form one group in the audit log.
var pagingKeys = []string{"cursor", "limit", "zone", "wait_seconds", "waits", "routes"}

// describeRequest converts a procedure and its JSON request into an audit record, worded like the
// corresponding command.
func describeRequest(p *procedure, request []byte) audit.Record {
	var fields jsonFields
	_ = json.Unmarshal(request, &fields) // the caller has just encoded it
	a := audit.Record{Class: p.class, Action: cmp.Or(p.command, p.name)}
	if p.class == audit.Read { // "by" names a grouping here, not a user
		maps.DeleteFunc(fields, func(key string, value any) bool { return value == "" || slices.Contains(pagingKeys, key) })
	} else {
		a.By = fields.take("by")
		a.Reason = fields.take("why")
	}
	if p.nameCommand != nil {
		a.Action = p.nameCommand(a.Action, fields)
	}
	for _, key := range p.omittedKeys {
		delete(fields, key)
	}
	subjectKeys := []string{"id", "node", "name"}
	if len(p.subjectKeys) > 0 {
		subjectKeys = p.subjectKeys
	}
	for _, key := range subjectKeys {
		if name := fields.take(key); name != "" {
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
