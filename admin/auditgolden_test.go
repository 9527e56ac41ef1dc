package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/audit"
	"quorumta/queue/event"
)

var update = flag.Bool("update", false, "regenerate testdata/audit.txt")

// sampleTexts holds the values of the keys that sampleOf cannot fill with their own name.
var sampleTexts = map[string]string{"act": "hold", "zone": "UTC", "role": "look", "subject": "application"}

// sampleOf returns a pointer to a value of type t in which everything but the booleans is set.
func sampleOf(t reflect.Type) reflect.Value {
	v := reflect.New(t)
	fillSample(v.Elem(), "", 0)
	return v
}

// fillSample sets v, whose JSON key is key.
func fillSample(v reflect.Value, key string, depth int) {
	switch {
	case !v.CanSet() || depth > 5:
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)))
	case v.Kind() == reflect.String && sampleTexts[key] != "":
		v.SetString(sampleTexts[key])
	case v.Kind() == reflect.String:
		v.SetString(strings.ToUpper(key))
	case v.CanInt():
		v.SetInt('2')
	case v.CanUint():
		v.SetUint('2') // valid as raw JSON, too
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillSample(v.Elem(), key, depth+1)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fillSample(v.Index(0), key, depth+1)
	case v.Kind() == reflect.Struct:
		for f, field := range v.Fields() {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			fillSample(field, name, depth+1)
		}
	}
}

// sampleRequests returns requests to p by name: an empty and a full one, and the full one with each of its options set,
// without its message ID, and with an expression that may read a secret.
func sampleRequests(p *procedure) map[string]any {
	requests := map[string]any{"empty": reflect.New(p.request).Interface(), "full": sampleOf(p.request).Interface()}
	for _, f := range reflect.VisibleFields(p.request) {
		request := sampleOf(p.request)
		field := request.Elem().FieldByIndex(f.Index)
		key, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Type.Kind() == reflect.Bool:
			field.SetBool(true)
			requests["with "+key] = request.Interface()
		case key == "id":
			field.SetZero()
			requests["without id"] = request.Interface()
		case key == "if":
			field.SetString(`env.A == ""`)
			requests["secret"] = request.Interface()
		}
	}
	return requests
}

// recordingQueue keeps the audit records that it is given, in place of replicating them.
type recordingQueue struct {
	audit.Queue
	records []event.AuditRecord
}

func (q *recordingQueue) AppendAudit(_ context.Context, records []event.AuditRecord, _ event.AuditRange) error {
	q.records = append(q.records, records...)
	return nil
}

// auditedBy returns what f leaves in the log and the audit log of a new server.
func (h *testNode) auditedBy(t *testing.T, f func(*Server)) string {
	var log, out strings.Builder
	q := &recordingQueue{Queue: h.queue}
	s := h.loggingTo(&log)
	s.Auditor.trail = audit.New(audit.Options{Node: "n1", Queue: q, Log: h.deps.Log})
	f(s)
	s.Auditor.Audit(t.Context(), audit.Record{Action: "end"}) // sends the reads too
	if log.Len() > 0 {
		out.WriteString(" logged")
	}
	for _, stored := range q.records {
		var a api.AuditRecord
		var fields map[string]any
		if err := json.Unmarshal([]byte(stored.Data), &fields); err != nil {
			t.Fatal(err)
		}
		if fields["what"] == "end" {
			continue
		}
		maps.DeleteFunc(fields, func(key string, _ any) bool { return key == "id" || key == "at" || key == "node" })
		text, _ := json.Marshal(fields) // it was JSON before
		a.Action, _ = fields["what"].(string)
		a.Arguments, _ = fields["how"].(string)
		fmt.Fprintf(&out, " %q %s", s.Auditor.wording.PastTense(&a), text)
	}
	return out.String()
}

// Each procedure keeps its permission, its audit records and their wording. A new one must be added to the file, where
// they are reviewed.
func TestGoldenAuditRecords(t *testing.T) {
	h := open(t)
	ctx := t.Context()
	var got bytes.Buffer
	for _, p := range slices.SortedFunc(slices.Values(procedures), func(a, b *procedure) int { return strings.Compare(a.name, b.name) }) {
		fmt.Fprintf(&got, "%s: role %s, limited %t, witness %t\n", p.name, p.role, p.limitedHandler != nil, p.allowedOnWitness)
		requests := sampleRequests(p)
		record := func(name, outcome string, f func(*Server)) {
			if text := h.auditedBy(t, f); text != "" {
				fmt.Fprintf(&got, "\t%s, %s:%s\n", name, outcome, text)
			}
		}
		for _, name := range slices.Sorted(maps.Keys(requests)) {
			request := requests[name]
			response := sampleOf(p.response)
			if name == "empty" {
				response = reflect.New(p.response)
			}
			if name != "secret" {
				record(name, "done", func(s *Server) { s.Auditor.auditRequest(ctx, p, request, response.Interface(), nil) })
			}
			if name == "full" || name == "secret" || name == "with dry_run" {
				none := reflect.Zero(response.Type()).Interface()
				record(name, "timed out", func(s *Server) { s.Auditor.auditRequest(ctx, p, request, none, context.DeadlineExceeded) })
			}
			if name == "full" && p.isChange {
				record(name, "failed", func(s *Server) { s.Auditor.auditRequest(ctx, p, request, response.Interface(), errors.New("failure")) })
			}
			if slices.Contains([]string{"empty", "full", "with back", "with end"}, name) {
				body, _ := json.Marshal(request) // auditRequest has encoded it too
				r := httptest.NewRequestWithContext(ctx, http.MethodPost, p.path(), bytes.NewReader(body))
				record(name, "denied", func(s *Server) { s.Auditor.auditDenied(r, caller{name: "ann"}, p.role) })
			}
		}
	}
	const file = "testdata/audit.txt"
	if *update {
		if err := os.WriteFile(file, got.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got.Bytes(), want) {
		t.Errorf("the records differ from %s; run this test with -update, and review the difference", file)
	}
}
