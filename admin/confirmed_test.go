package admin

import (
	"slices"
	"testing"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/mail"
)

// Dead letters that appear after the dry run are left alone, and the audit log names the others.
func TestOnlyConfirmedDeadLettersChange(t *testing.T) {
	h := open(t)
	s := h.server
	client := s.ClientFor("lena", api.Permissions{Role: string(control.RoleOperator)})
	for wording, act := range map[string]func(c api.Confirmation, dryRun bool) (api.Result, error){
		"resent": func(c api.Confirmation, dryRun bool) (api.Result, error) {
			return client.Change(t.Context(), api.ProcQueueResendAll,
				api.ResendAllRequest{App: "resent", Only: api.OnlyDeadLetters, Confirmation: c, DryRun: dryRun})
		},
		"dismissed": func(c api.Confirmation, dryRun bool) (api.Result, error) {
			return client.Change(t.Context(), api.ProcDeadLetterDismiss, api.DismissRequest{App: "dismissed", Confirmation: c, DryRun: dryRun})
		},
	} {
		expect := func(c api.Confirmation, dryRun bool, want mail.MessageID) {
			t.Helper()
			c.ListIDs = dryRun // the commands never set it
			if done, err := act(c, dryRun); err != nil || done.Changed != 1 || !slices.Equal(done.IDs, []mail.MessageID{want}) {
				t.Errorf("%s with %+v: got %+v, %v, want only %s", wording, c, done, err, want)
			}
		}
		confirmed := h.addDeadLetter(t, wording)
		expect(api.Confirmation{}, true, confirmed)
		later := h.addDeadLetter(t, wording)
		expect(api.Confirmation{ConfirmedIDs: []mail.MessageID{confirmed}}, false, confirmed)
		expect(api.Confirmation{}, true, later)
		found, err := s.Auditor.listAudit(t.Context(), &api.AuditRequest{Query: string(confirmed), Classes: []string{"mail"}})
		if err != nil || len(found.Records) != 1 || found.Records[0].Count != 1 {
			t.Errorf("the audit records of the %s message are %+v, %v, want one", wording, found, err)
		}
	}
}

func TestBatchHasOneRecordThatItsWordingFinds(t *testing.T) {
	h := open(t)
	s := h.server
	client := s.ClientFor("lena", api.Permissions{Role: string(control.RoleOperator)})
	ctx, end := s.Auditor.BatchRecords(t.Context())
	for range 3 {
		q := api.ActionRequest{Action: api.ActionHold, ID: h.submit(t, "to.example")}
		for _, q.DryRun = range []bool{true, false} {
			if _, err := client.Change(api.WithoutAudit(ctx), api.ProcQueueAction, q); err != nil {
				t.Fatal(err)
			}
		}
	}
	end()
	for words, want := range map[string]int{"": 1, "Held": 1, "hold": 1, "released": 0} {
		found, err := s.Auditor.listAudit(t.Context(), &api.AuditRequest{Query: words})
		if err != nil || len(found.Records) != want || (want > 0 && found.Records[0].Count != 3) {
			t.Errorf("a search for %q = %+v, %v, want %d records of 3 messages", words, found, err, want)
		}
	}
}
