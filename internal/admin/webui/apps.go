package webui

import (
	"context"
	"net/http"
	"strings"

	"quorumta/internal/admin/api"
	"quorumta/internal/admin/webui/access"
	"quorumta/internal/admin/webui/presenter"
)

// appsPage lists the applications that send mail over HTTP.
func (s *Server) appsPage(v *visit) (page, error) {
	known, responded := s.listApps(v)
	return page{name: "apps", title: "Applications", navEntry: "Apps", main: presenter.AppsOf(v.clock, known, responded), live: true}, nil
}

// appPage shows one application's mail, webhooks and suppressions.
func (s *Server) appPage(v *visit) (page, error) {
	name := v.PathValue("name")
	known, _ := s.listApps(v)
	for i := range known {
		if one := &known[i]; one.Name == name {
			main := struct {
				presenter.App
				// UnsuppressURL is the URL for removing suppressions, or "" if the user lacks permission.
				UnsuppressURL string
			}{App: presenter.AppOf(v.clock, one)}
			if v.user.HasRole(access.Operator) {
				main.UnsuppressURL = presenter.AppURL(name) + "/lift"
			}
			return page{name: "app", title: name, navEntry: "Apps", main: main, live: true}, nil
		}
	}
	return problem(http.StatusNotFound, "Application not found", "No API key exists for an application named "+name+"."), nil
}

// liftSuppression removes an address from an application's suppression list.
func (s *Server) liftSuppression(v *visit) (page, error) {
	name := v.PathValue("name")
	if err := s.o.Unsuppress(v.Context(), name, strings.TrimSpace(v.PostFormValue("address")), v.user.Name); err != nil {
		return page{}, err
	}
	return page{to: presenter.AppURL(name)}, nil
}

// listApps returns the applications with their mail counts, and whether any node serves the HTTP API.
func (s *Server) listApps(v *visit) (all []presenter.AppInput, responded bool) {
	ctx, cancel := context.WithTimeout(v.Context(), nodesTimeout)
	defer cancel()
	found := s.o.Apps(ctx)
	if len(found) == 0 {
		return nil, found != nil
	}
	sent := s.top(v, api.TopRequest{By: "app", Last: "day", Limit: maxRanked})
	for _, a := range found {
		all = append(all, presenter.AppInput{Application: a, Mail: sent})
	}
	return all, true
}
