package webui

import (
	"context"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
)

// clientsResult is the outcome of a query for the clients. Errors are cached too, so that the page can show them.
type clientsResult struct {
	list *api.ClientList
	err  error
}

// clientsPage lists the clients in the history. Reading a long history continues in the background.
func (s *Server) clientsPage(v *pageRequest) (page, error) {
	s.recordRead(v, "clients", "")
	result := cachedQuery(s, v, "clients", historyQuery, func(ctx context.Context) (*clientsResult, error) {
		list, err := v.api.Call(ctx, api.ProcClientList, api.ClientsRequest{})
		return &clientsResult{list, err}, nil
	})
	p := page{name: "clients", title: "Clients", navEntry: "Senders"}
	switch {
	case result == nil:
		p.live = true
		p.reload = true
		p.data = presenter.Clients{Notes: []string{"Reading the history. The list appears here when it is ready."}}
	case result.err != nil && !v.isLiveUpdate():
		return page{}, result.err
	case result.err != nil:
		p.live = true
		p.data = presenter.Clients{Notes: []string{toSentence("cannot read the history: " + result.err.Error())}}
	default:
		p.live = v.isLiveUpdate()
		p.data = presenter.NewClientsPage(v.clock, result.list)
	}
	return p, nil
}
