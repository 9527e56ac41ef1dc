package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"

	"quorumta/cluster"
	"quorumta/internal/admin/api"
	"quorumta/internal/admin/audit"
	"quorumta/queue/search/words"
)

// longestRecord bounds what is logged of a request, bytes.
const longestRecord = 1000

// record logs an act, and adds it to the audit trail: who did what to what, and what became of it.
func (s *Server) record(ctx context.Context, method string, request, answer any, err error) {
	if needed(method) == cluster.Look || s.log == nil {
		return
	}
	if secret, ok := request.(interface{ Redacted() any }); ok {
		request = secret.Redacted()
	}
	text, _ := json.Marshal(request) // for people; what cannot be encoded stays away
	a := actOf(method, text)
	a.By = attributed(ctx, a.By)
	attributes := []any{"method", "/v1/" + method, "by", a.By, "request", string(text[:min(len(text), longestRecord)])}
	if err != nil {
		attributes = append(attributes, "error", err.Error())
		a.Error = err.Error()
		if told, ok := errors.AsType[*connect.Error](err); ok {
			a.Error = told.Message() // without its code
		}
	}
	s.log.InfoContext(ctx, "operator", attributes...)
	if push, ok := request.(api.PushRequest); method == "AccessList" || ok && push.Check { // nothing is changed
		return
	}
	if err == nil {
		addResult(&a, answer)
	}
	s.Audit(ctx, a)
}

// Audit adds an act to the trail: also one that did not come by this API.
func (s *Server) Audit(ctx context.Context, a audit.Act) {
	if s.records.Audit != nil {
		s.records.Audit.Add(ctx, a)
	}
}

// commands are what people call the procedures that change something, or give something away.
var commands = map[string]string{
	"ClusterDrain": "cluster drain", "ClusterTransfer": "cluster transfer", "ClusterToken": "cluster token", "ClusterRemove": "cluster remove",
	"ClusterShards": "cluster shards", "ClusterUpgradeFinish": "cluster upgrade finish", "ClusterSkip": "cluster skip", "ClusterBackup": "cluster backup",
	"QueueBounce": "queue bounce", "QueueReroute": "queue reroute", "QueueEdit": "queue edit", "QueueResend": "queue resend",
	"QueueResume": "queue release --restored", "QueueContent": "read content", "SiteReroute": "site reroute", "RateReset": "rate reset",
	"AccessGrant": "cluster certificate issue", "AccessRevoke": "cluster access revoke", "AuthorityExchange": "cluster certificate exchange",
	"CertificateRenew": "cluster certificate renew", "ConfigurationPush": "cluster config push", "ConfigurationConfirm": "cluster config confirm", "NodeProfile": "cluster profile", "ViewLink": "view",
}

// actOf says in the words of the commands what a request asks for.
func actOf(method string, request []byte) audit.Act {
	var fields map[string]any
	_ = json.Unmarshal(request, &fields) // we have encoded it
	take := func(key string) string {
		text, _ := fields[key].(string)
		delete(fields, key)
		return text
	}
	a := audit.Act{What: cmp.Or(commands[method], method), By: take("by"), Why: take("why")}
	about := []string{"id", "node", "name"}
	switch method {
	case "QueueAct":
		a.What = "queue " + take("act")
	case "SiteOrder":
		a.What = "site suspend"
		if fields["end"] == true {
			a.What = "site resume"
		}
		delete(fields, "end")
	case "SiteReroute":
		about = []string{"domain"}
	case "RateReset":
		about = []string{"key"}
	case "AccessGrant", "AuthorityExchange":
		if take("key") == "" && method == "AccessGrant" {
			a.What = "cluster token"
		}
	}
	for _, key := range about {
		if name := take(key); name != "" {
			a.Touched = append(a.Touched, name)
		}
	}
	var rest []string
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		rest = append(rest, field(key, fields[key]))
	}
	a.How = strings.Join(rest, "; ")
	return a
}

// field is a key of a request with its value, for people.
func field(key string, value any) string {
	n, _ := value.(float64)
	switch {
	case value == true:
		return strings.ReplaceAll(key, "_", " ")
	case key == "subject":
		return "type " + plain(value)
	case key == "until":
		if t, err := time.Parse(time.RFC3339, plain(value)); err == nil {
			return "until " + t.UTC().Format("2006-01-02 15:04 UTC")
		}
	case key == "older_than":
		return "older than " + time.Duration(n).String()
	case key == "confirm_seconds":
		return "to be confirmed within " + (time.Duration(n) * time.Second).String()
	case key == "life_seconds":
		return "for " + (time.Duration(n) * time.Second).String()
	}
	return strings.ReplaceAll(key, "_", " ") + " " + plain(value)
}

func plain(value any) string {
	var parts []string
	switch v := value.(type) {
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	case []any:
		for _, one := range v {
			parts = append(parts, plain(one))
		}
		return strings.Join(parts, ", ")
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			parts = append(parts, field(key, v[key]))
		}
		return strings.Join(parts, " ")
	}
	return fmt.Sprint(value)
}

// addResult adds what an answer says of an act. Most are not looked at: they may have secrets.
func addResult(a *audit.Act, answer any) {
	a.Count = len(a.Touched)
	switch answer := answer.(type) {
	case *api.Done:
		if len(a.Touched) == 0 {
			a.Count = answer.Count
		}
		a.Error = strings.Join(answer.Left, "; ")
	case *api.Resent:
		a.Touched = append(a.Touched, string(answer.ID))
	case *api.Unconfirmed:
		a.Touched, a.How = []string{"configuration " + strconv.FormatUint(answer.Number, 10)}, ""
		if answer.TakenBack != "" {
			a.What = "cluster config back"
		}
	case *api.PushAnswer:
		if n := answer.Pushed.Number; n > 0 {
			a.Touched = []string{"configuration " + strconv.FormatUint(n, 10)}
		} else {
			a.Error = "the configuration failed validation on a node"
		}
	}
}

func (s *Server) audit(_ context.Context, q *api.AuditRequest) (*api.Audit, error) {
	if q.Limit < 0 || q.Limit > most {
		return nil, invalid("the limit must be between 1 and %d", most)
	}
	out := &api.Audit{Acts: []api.AuditedAct{}}
	if s.records.Audit == nil {
		return out, nil
	}
	if !s.queue.NotesKnown() {
		out.Missing = []string{"this node has not been in contact with every shard leader since it started"}
	}
	wanted := strings.Fields(words.Plain(q.Words))
	for _, a := range s.records.Audit.List(timeOf(q.Since), timeOf(q.Until)) {
		if len(wanted) > 0 {
			text := words.Plain(strings.Join(append([]string{a.By, a.What, a.How, a.Why, a.Error}, a.Touched...), " "))
			if slices.ContainsFunc(wanted, func(w string) bool { return !words.Within(text, w) }) {
				continue
			}
		}
		if n := len(out.Acts); n >= cmp.Or(q.Limit, 100) && !a.At.Equal(out.Acts[n-1].At.Time) { // who goes on asks for those before the last
			out.More = true
			break
		}
		out.Acts = append(out.Acts, api.AuditedAct{
			At: api.Time{Time: a.At}, Until: maybe(a.Until), Node: a.Node, By: a.By, What: a.What, How: a.How, Why: a.Why,
			Touched: a.Touched, Count: a.Count, Error: a.Error,
		})
	}
	return out, nil
}

// timeOf is the inverse of maybe.
func timeOf(t *api.Time) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.Time
}
