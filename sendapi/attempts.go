package sendapi

import (
	"maps"
	"strings"
	"sync"

	"quorumta/admin/api"
	"quorumta/mail"
)

// webhookID identifies a webhook.
type webhookID struct{ application, name string }

// attemptLog holds this node's latest requests to each webhook, as limited by api.LatestAttempts. It is safe for
// concurrent use, and its zero value is empty.
type attemptLog struct {
	mu        sync.Mutex // guards byWebhook
	byWebhook map[webhookID][]api.WebhookAttempt
}

// add records a request to one of an application's webhooks.
func (l *attemptLog) add(application string, a api.WebhookAttempt) {
	a.Message = mail.MessageID(strings.Clone(string(a.Message))) // a decoded string retains its neighbors
	id := webhookID{application, a.Webhook}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byWebhook == nil {
		l.byWebhook = map[webhookID][]api.WebhookAttempt{}
	}
	l.byWebhook[id] = api.LatestAttempts(append(l.byWebhook[id], a))
}

// list returns the requests to an application's webhooks, in no particular order.
func (l *attemptLog) list(application string) (all []api.WebhookAttempt) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, attempts := range l.byWebhook {
		if id.application == application {
			all = append(all, attempts...)
		}
	}
	return all
}

// prune removes the requests to the webhooks that do not exist anymore.
func (l *attemptLog) prune(exists func(webhookID) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.byWebhook, func(id webhookID, _ []api.WebhookAttempt) bool { return !exists(id) })
}

// WebhookAttempts returns this node's latest requests to an application's webhooks, in no particular order.
func (s *Server) WebhookAttempts(application string) []api.WebhookAttempt {
	return s.attempts.list(application)
}

// hasWebhook reports whether a webhook exists. It needs no encryption key.
func (s *Server) hasWebhook(id webhookID) bool {
	_, ok := s.o.Queue.GetEntry(webhookPrefix + id.application + "/" + id.name)
	return ok
}
