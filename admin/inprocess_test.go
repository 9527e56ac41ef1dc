package admin

import (
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/cluster/control"
)

func TestInProcessClientsAreAuthorized(t *testing.T) {
	h := open(t)
	id := h.submit(t, "b.example")
	viewer, operator := h.server.ClientFor("ann", api.Permissions{Role: string(control.RoleViewer)}),
		h.server.ClientFor("lena", api.Permissions{Role: string(control.RoleOperator)})
	totals, err := viewer.Call(t.Context(), api.ProcQueueCount, api.CountRequest{})
	if err != nil || totals.Total != 1 {
		t.Errorf("Count() = %+v, %v, want a total of 1", totals, err)
	}
	if _, err := viewer.Change(t.Context(), api.ProcQueueAction, api.ActionRequest{Action: api.ActionHold, ID: id}); err == nil ||
		!strings.Contains(err.Error(), "permission denied for ann") {
		t.Errorf("ApplyAction(hold) as a viewer = %v, want permission denied", err)
	}
	if _, err := operator.Change(t.Context(), api.ProcQueueAction, api.ActionRequest{Action: api.ActionHold, ID: id, Reason: "wrong list"}); err != nil {
		t.Fatal(err)
	}
	show, err := viewer.Call(t.Context(), api.ProcQueueShow, api.ShowRequest{ID: id})
	if err != nil || show.Message.HeldBy != "lena" {
		t.Errorf("Show() = %+v, %v, want a message held by lena", show.Message, err)
	}
}
