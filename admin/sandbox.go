package admin

import (
	"context"

	"quorumta/admin/api"
	"quorumta/queue/event"
)

// toAPISandbox converts a message's sandbox. It returns nil if there is none.
func toAPISandbox(s event.Sandbox) *api.Sandbox {
	if s.IsZero() {
		return nil
	}
	return &api.Sandbox{Application: s.Application, To: s.To.String(), Except: s.Except}
}

// maxCountedSandboxed is the number of caught messages up to which an application's details count them.
const maxCountedSandboxed = 100

// Sandbox implements Applications.
func (n *ApplicationSources) Sandbox(name string) *api.Sandbox {
	entry := n.Config().ApplicationSet().ByName(name)
	if entry == nil || entry.Sandbox == nil {
		return nil
	}
	return toAPISandbox(event.Sandbox(*entry.Sandbox))
}

// applicationSandbox returns an application's sandbox with what it has caught, or nil. ctx must be limited to the
// application.
func (s *applicationReporter) applicationSandbox(ctx context.Context, name string) *api.ApplicationSandbox {
	sandbox := s.applications.Sandbox(name)
	if sandbox == nil {
		return nil
	}
	out := &api.ApplicationSandbox{Sandbox: *sandbox}
	found, err := s.messages.searchMessages(ctx, &api.SearchRequest{Query: "is:sandboxed since:1d", Limit: maxCountedSandboxed})
	if err == nil && len(found.Missing) == 0 && (len(found.Messages) > 0 || found.Cursor == "") {
		out.Count = len(found.Messages)
		out.More = found.Cursor != ""
		out.Caught = withOnlyMatching(found.Messages[:min(out.Count, maxShownFailures)])
	}
	return out
}
