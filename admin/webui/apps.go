package webui

import (
	"context"
	"net/http"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
)

// appsPage lists the applications that send mail over HTTP.
func (s *Server) appsPage(v *pageRequest) (page, error) {
	known, responded := s.listApps(v)
	return page{name: "apps", title: "Applications", navEntry: "Apps", data: presenter.NewAppsPage(v.clock, known, responded), live: true}, nil
}

// appPage shows one application's mail, webhooks and suppressions.
func (s *Server) appPage(v *pageRequest) (page, error) {
	name := v.PathValue("name")
	known, _ := s.listApps(v)
	for i := range known {
		if candidate := &known[i]; candidate.Name == name {
			app := presenter.NewAppPage(v.clock, candidate)
			main := struct {
				presenter.App
				List suppressionList
			}{app, newSuppressionList(name, app.Suppressions)}
			return page{name: "app", title: name, navEntry: "Apps", data: main, live: true}, nil
		}
	}
	return problemPage(http.StatusNotFound, "Application not found", "No API key exists for an application named "+name+"."), nil
}

// listApps returns the applications with their mail counts, and whether any node serves the HTTP API.
func (s *Server) listApps(v *pageRequest) (all []presenter.AppInput, responded bool) {
	ctx, cancel := context.WithTimeout(v.Context(), nodesTimeout)
	defer cancel()
	found := s.o.Apps(ctx)
	if len(found) == 0 {
		return nil, found != nil
	}
	sent := s.top(v, api.TopRequest{GroupBy: "app", Period: "day", Limit: maxRanked})
	for _, a := range found {
		all = append(all, presenter.AppInput{Application: a, Mail: sent})
	}
	return all, true
}
