package admin

import (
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
