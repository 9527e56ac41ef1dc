package sendapi

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect/v2"

	"quorumta/admin/api"
	"quorumta/internal/encryption"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

// A webhook and its progress are shared key-value entries, so that any node can take over delivery. Their keys
// are "webhook/" or "posted/", the application and the webhook's name. By is left empty, because entries with
// an author are recorded in the history, and the secret must not be.
const (
	webhookPrefix    = queue.SecretEntryPrefix
	checkpointPrefix = "posted/"
)

const (
	maxWebhooks = 20
	// secretPrefix precedes the base64 of a secret, as in Standard Webhooks.
	secretPrefix = "whsec_"
	// secretOverlap is how long requests are also signed with the previous secret.
	secretOverlap = 24 * time.Hour
)

// webhookConfig is the stored configuration of a webhook.
type webhookConfig struct {
	URL    string   `json:"url"`
	Events []string `json:"events"`
	Secret string   `json:"secret"`
	// URLChanged is when URL last changed. An earlier response says nothing about the current endpoint.
	URLChanged time.Time `json:"url_changed,omitzero"`
	// PreviousSecret is the previous secret, which is used until Until.
	PreviousSecret string    `json:"before,omitempty"`
	Until          time.Time `json:"until,omitzero"`
	// Since is the time of the earliest events to post. Changing it restarts delivery.
	Since time.Time `json:"since"`
}

// checkpoint is the stored checkpoint of a follower.
type checkpoint struct {
	Since  time.Time `json:"since"`
	Cursor string    `json:"cursor"`
	// LastResponse is the endpoint's most recent response, and At is its time.
	LastResponse string    `json:"answered,omitempty"`
	At           time.Time `json:"at,omitzero"`
	backlog
}

// backlog describes the events that await a retry, which later successes must not hide.
type backlog struct {
	// Waiting is the number of messages that have such an event, and Failure the response to the oldest.
	Waiting int    `json:"waiting,omitempty"`
	Failure string `json:"failure,omitempty"`
}

var (
	webhookNamePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,62}$`)
	// defaultEvents are posted if a webhook specifies none.
	defaultEvents = []string{
		"delivered", "deferred", "failed", "expired", "bounced", "dropped", "sandboxed", "in_doubt", "bounce_received", "complaint_received",
	}
)

// eventKinds returns the names of the event types that a message can have.
func eventKinds() []string {
	var all []string
	for k := event.KindAccepted; k <= event.KindComplaintReceived; k++ {
		switch k {
		case event.KindAbandoned, event.KindPruned, event.KindSwept, event.KindRenewed, event.KindSuspended, event.KindEntrySet, event.KindEntryDeleted: // not about an individual queued message
		default:
			all = append(all, k.String())
		}
	}
	return append(all, event.KindResent.String(), string(summary.Dropped), string(summary.Sandboxed))
}

// check validates the webhook's name, URL and event types.
func (q *WebhookSet) check() error {
	if !webhookNamePattern.MatchString(q.Name) {
		return invalidArgumentf("name: must be 1 to 63 letters, digits, hyphens, underscores or dots, and start with a letter or digit")
	}
	u, err := url.Parse(q.URL)
	if err != nil || u.Scheme != "https" || u.Hostname() == "" || u.User != nil || len(q.URL) > 2000 {
		return invalidArgumentf("url: must have the form https://HOST/PATH, without credentials, and be at most 2000 bytes long")
	}
	for i, name := range q.Events {
		if !slices.Contains(eventKinds(), name) {
			return invalidArgumentf("events[%d]: unknown event %q; valid events are %s", i, name, strings.Join(eventKinds(), ", "))
		}
	}
	return nil
}

// setWebhook handles WebhookSet: it creates or updates a webhook, and generates a secret if needed.
func (s *Server) setWebhook(ctx context.Context, q *WebhookSet) (*Webhook, error) {
	if err := q.check(); err != nil {
		return nil, err
	}
	if err := s.o.Queue.AwaitEntries(ctx); err != nil { // or an existing webhook would get a new secret
		return nil, err
	}
	application := callerOf(ctx).application
	now := s.now().UTC().Truncate(time.Millisecond)
	h, known, err := loadHook(s.o.Queue, application, q.Name)
	if err != nil {
		return nil, err
	}
	if !known && len(s.o.Queue.ListEntries(webhookPrefix+application+"/")) >= maxWebhooks {
		return nil, apiErrorf(connect.CodeResourceExhausted, "the application already has the maximum of %d webhooks; delete one with WebhookEnd", maxWebhooks)
	}
	if !known {
		h.Since = now
		s.initCheckpoint(ctx, application, q.Name, now)
	}
	if !known || q.NewSecret {
		secret := make([]byte, 32)
		_, _ = rand.Read(secret) // never fails (crypto/rand since Go 1.24)
		h.PreviousSecret = h.Secret
		h.Until = now.Add(secretOverlap)
		h.Secret = secretPrefix + base64.StdEncoding.EncodeToString(secret)
	}
	if known && h.URL != q.URL {
		h.URLChanged = now
	}
	h.URL = q.URL
	h.Events = q.Events
	if len(h.Events) == 0 {
		h.Events = defaultEvents
	}
	if err := s.storeHook(ctx, application, q.Name, h); err != nil {
		return nil, err
	}
	return &Webhook{Name: q.Name, URL: h.URL, Events: h.Events, Secret: h.Secret}, nil
}

// initCheckpoint makes a new webhook start after all existing events. If that fails, the follower instead
// reads and skips today's earlier events.
func (s *Server) initCheckpoint(ctx context.Context, application, name string, now time.Time) {
	at, err := s.o.Queue.LatestApplicationCursors(ctx, application)
	if err == nil {
		err = s.storeJSON(ctx, checkpointPrefix+application+"/"+name, checkpoint{Since: now, Cursor: positions(at).String()})
	}
	if err != nil {
		s.o.Log.InfoContext(ctx, "cannot record the starting position of a new webhook; its first events are delayed while today's history is scanned", "application", application,
			"webhook", name, "error", err)
	}
}

// storeJSON stores v as JSON in a shared key-value entry that does not expire.
func (s *Server) storeJSON(ctx context.Context, key string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return s.o.Queue.SetEntry(ctx, key, string(text), time.Time{})
}

// storeHook stores the configuration of a webhook.
func (s *Server) storeHook(ctx context.Context, application, name string, h webhookConfig) error {
	text, err := json.Marshal(h)
	if err == nil {
		err = s.o.Queue.SetSecretEntry(ctx, webhookPrefix+application+"/"+name, string(text))
	}
	if errors.Is(err, encryption.ErrNoKey) {
		return errNoKey()
	}
	return err
}

// loadHook returns the stored configuration of a webhook, and whether it exists. It fails if the webhook exists and
// cannot be decrypted.
func loadHook(q *queue.Queue, application, name string) (h webhookConfig, ok bool, err error) {
	n, ok := q.GetEntry(webhookPrefix + application + "/" + name)
	if !ok {
		return h, false, nil
	}
	text, err := q.DecryptEntry(n)
	if err != nil {
		return h, false, errNoKey()
	}
	return h, json.Unmarshal([]byte(text), &h) == nil, nil
}

// errNoKey returns the error for a webhook that this node cannot encrypt or decrypt.
func errNoKey() error {
	return apiErrorf(connect.CodeUnavailable, "this node lacks the encryption key for webhooks; try again later, or on another node")
}

// listWebhooks handles WebhookList: it returns the caller's webhooks.
func (s *Server) listWebhooks(ctx context.Context, _ *WebhookList) (*Webhooks, error) {
	if err := s.o.Queue.AwaitEntries(ctx); err != nil {
		return nil, err
	}
	all, complete := webhooksOf(s.o.Queue, callerOf(ctx).application)
	if !complete {
		return nil, errNoKey()
	}
	return &Webhooks{Webhooks: all, Stale: s.isStale()}, nil
}

// webhooksOf returns an application's webhooks, without their secrets. complete is false if one cannot be decrypted.
func webhooksOf(q *queue.Queue, application string) (all []Webhook, complete bool) {
	all = []Webhook{}
	for _, n := range q.ListEntries(webhookPrefix + application + "/") {
		name := strings.TrimPrefix(n.Key, webhookPrefix+application+"/")
		h, ok, err := loadHook(q, application, name)
		if err != nil {
			return nil, false
		}
		if !ok {
			continue
		}
		p := loadCheckpoint(q, application, name)
		webhook := Webhook{Name: name, URL: h.URL, Events: h.Events, Waiting: p.Waiting, Failure: p.Failure}
		if p.At.After(h.URLChanged) {
			webhook.LastResponse = p.LastResponse
			webhook.At = &api.Time{Time: p.At}
		}
		all = append(all, webhook)
	}
	return all, true
}

// loadCheckpoint returns a follower's checkpoint, or the zero value if there is none.
func loadCheckpoint(q *queue.Queue, application, name string) (p checkpoint) {
	if n, ok := q.GetEntry(checkpointPrefix + application + "/" + name); ok {
		_ = json.Unmarshal([]byte(n.Value), &p) // written by this package
	}
	return p
}

// deleteWebhook handles WebhookEnd: it deletes a webhook and its checkpoint.
func (s *Server) deleteWebhook(ctx context.Context, q *WebhookEnd) (*Done, error) {
	application := callerOf(ctx).application
	if !s.hasWebhook(webhookID{application, q.Name}) {
		return nil, s.noWebhookError(q.Name)
	}
	if err := s.o.Queue.DeleteEntry(ctx, webhookPrefix+application+"/"+q.Name, "", ""); err != nil {
		return nil, err
	}
	return &Done{}, s.o.Queue.DeleteEntry(ctx, checkpointPrefix+application+"/"+q.Name, "", "")
}

// noWebhookError returns the error for a webhook that this node does not have. It is not_found unless the node may have
// missed it.
func (s *Server) noWebhookError(name string) error {
	if !s.o.Queue.EntriesLoaded() || s.isStale() {
		return queue.ErrEntriesUnknown
	}
	return apiErrorf(connect.CodeNotFound, "name: no webhook is named %q", name)
}

// replayWebhook handles WebhookReplay: it restarts a webhook's delivery from a past time.
func (s *Server) replayWebhook(ctx context.Context, q *WebhookReplay) (*Done, error) {
	application := callerOf(ctx).application
	h, ok, err := loadHook(s.o.Queue, application, q.Name)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, s.noWebhookError(q.Name)
	}
	if q.Since.IsZero() || q.Since.After(s.now()) {
		return nil, invalidArgumentf("since: must be a time in the past, such as 2026-12-21T12:00:00Z")
	}
	// Since must change, so that repeating a request triggers another replay.
	if at := q.Since.UTC().Truncate(time.Millisecond); at.Equal(h.Since) {
		h.Since = at.Add(-time.Millisecond)
	} else {
		h.Since = at
	}
	return &Done{}, s.storeHook(ctx, application, q.Name, h)
}

// webhookFollower returns the follower for a stored webhook, or false if the webhook cannot be loaded.
func (s *Server) webhookFollower(n state.Entry) (*follower, bool) {
	application, name, _ := strings.Cut(strings.TrimPrefix(n.Key, webhookPrefix), "/")
	h, ok, _ := loadHook(s.o.Queue, application, name) // a node without the key hands over its shards, and so the posting
	p := &webhookSender{server: s, id: webhookID{application, name}, webhookConfig: h}
	return &follower{
		server: s, application: application, name: name, since: h.Since, handle: p.postRecord, readEvents: s.o.Queue.ApplicationEvents, show: s.o.Queue.Show,
	}, ok
}
