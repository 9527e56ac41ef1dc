package kubecmd

import (
	"io"
	"net/http"
	"testing"

	"quorumta/admin/api"
)

func TestStopReservesANodeThatTheClusterUses(t *testing.T) {
	three := []api.Node{{Name: "mail-0"}, {Name: "mail-1"}, {Name: "mail-2"}}
	starting := []api.Node{{Name: "mail-0", NotReady: &api.NotReady{Reason: "starting"}}, {Name: "mail-1"}}
	other := &api.Reservation{Node: "mail-1"}
	for _, c := range []struct {
		name                             string
		status                           api.Status
		losesRace, wantRequest, wantWait bool
	}{
		{name: "free", status: api.Status{Nodes: three}, wantRequest: true},
		{name: "taken meanwhile", status: api.Status{Nodes: three}, losesRace: true, wantRequest: true, wantWait: true},
		{name: "taken", status: api.Status{Nodes: three, Reservation: other}, wantWait: true},
		{name: "not serving", status: api.Status{Nodes: starting, Reservation: other}},
		{name: "only node", status: api.Status{Nodes: three[:1]}},
	} {
		requested := false
		client := api.NewInProcessClient(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			requested = r.URL.Path == "/v1/"+string(api.ProcClusterReserve)
			w.Header().Set("Content-Type", "application/json")
			response := `{"matched":1,"changed":1}`
			if c.losesRace {
				w.WriteHeader(http.StatusBadRequest)
				response = `{"code":"failed_precondition","message":"mail-1 is reserved"}`
			}
			_, _ = io.WriteString(w, response)
		}))
		err := reserveStop(t.Context(), client, &c.status, "mail-0")
		if requested != c.wantRequest || (err != nil) != c.wantWait {
			t.Errorf("%s: reserveStop() = %v, requested: %v; want an error: %v, a request: %v", c.name, err, requested, c.wantWait, c.wantRequest)
		}
	}
}
