package admin

import (
	"context"
	"errors"

	"quorumta/admin/api"
)

// Configurations gives the server access to the configurations that are pushed to all nodes. All fields are required.
type Configurations struct {
	Push func(context.Context, api.PushRequest) (*api.PushResponse, error)
	Show func(ctx context.Context, number uint64) (*api.ShownConfiguration, error)
	Diff func(context.Context, api.DiffRequest) (*api.ConfigurationDiff, error)
	List func() []api.StoredConfiguration
	// Impact is a brief Preview of the latest mail.
	Impact func(context.Context, api.ImpactRequest) (*api.ImpactResponse, error)
	// Preview replays past mail through a configuration and reports its progress to the callback.
	Preview     func(context.Context, api.PreviewRequest, func(*api.PreviewPart) error) (*api.Preview, error)
	Confirm     func(context.Context, api.ConfirmRequest) (*api.UnconfirmedPush, error)
	Unconfirmed func() *api.UnconfirmedPush
	Outdated    func() bool
	// Stage and Upload receive the files of a directory before it is compared or pushed.
	Stage  func(api.StageRequest) (*api.StageResponse, error)
	Upload func(api.UploadRequest) error
	// Complete adds the cluster's secrets to uploaded files.
	Complete func(context.Context, api.CheckoutRequest) (*api.CompletedCheckout, error)
}

// maxConfirmSeconds is the longest confirmation timeout, one week.
const maxConfirmSeconds = 7 * 24 * 60 * 60

// maxPushReasonBytes limits the reason for a push, which is part of the cluster map.
const maxPushReasonBytes = 1000

// ConfigurationManager validates the requests about pushed configurations, and passes them on.
type ConfigurationManager struct {
	*clusterView
	configurations Configurations
	digestKeys     *digestKeys
}

// pushConfiguration validates a push request and distributes the configuration to all members.
func (s *ConfigurationManager) pushConfiguration(ctx context.Context, q *api.PushRequest) (*api.PushResponse, error) {
	if !q.Discard && (q.Text == "") == (q.Number == 0) {
		return nil, invalidArgumentf("specify either the text of a configuration or the number of an earlier one, but not both")
	}
	if q.ConfirmSeconds < 0 || q.ConfirmSeconds > maxConfirmSeconds {
		return nil, invalidArgumentf("the confirmation timeout must be between 0 and 7 days")
	}
	if len(q.Reason) > maxPushReasonBytes {
		return nil, invalidArgumentf("the reason must not be longer than %d bytes", maxPushReasonBytes)
	}
	attributed := *q
	attributed.By = actorName(ctx, q.By)
	response, err := s.configurations.Push(ctx, attributed)
	return response, asPreconditionError(err)
}

// showConfiguration returns a pushed configuration without its secrets.
func (s *ConfigurationManager) showConfiguration(ctx context.Context, q *api.ShowConfigurationRequest) (*api.ShownConfiguration, error) {
	stored, err := s.configurations.Show(ctx, q.Number)
	if err == nil && q.Number == 0 {
		stored.Stale = s.isMapStale()
	}
	return stored, asPreconditionError(err)
}

// diffConfiguration compares a configuration with a pushed one. It changes nothing and is not audited, but
// requires the admin role because it reveals whether a secret has been guessed.
func (s *ConfigurationManager) diffConfiguration(ctx context.Context, q *api.DiffRequest) (*api.ConfigurationDiff, error) {
	diff, err := s.configurations.Diff(ctx, *q)
	return diff, asPreconditionError(err)
}

// summarizeImpact previews a configuration for a command of the latest release, which asks about Losses itself. The push
// that follows is audited.
func (s *ConfigurationManager) summarizeImpact(ctx context.Context, q *api.ImpactRequest) (*api.ImpactResponse, error) {
	response, err := s.configurations.Impact(ctx, *q)
	if err == nil && response.Impact != nil {
		for _, application := range response.Impact.RejectedApplications {
			response.Impact.Losses = append(response.Impact.Losses, "mail of the application "+application+" would be rejected")
		}
	}
	return response, asPreconditionError(err)
}

// stageFiles begins an upload of files. Like uploadFile it is not audited, because the files have no effect until
// they are pushed.
func (s *ConfigurationManager) stageFiles(ctx context.Context, q *api.StageRequest) (*api.StageResponse, error) {
	if q.Checkout != nil {
		completed, err := s.configurations.Complete(ctx, *q.Checkout)
		return &api.StageResponse{Checkout: completed}, asPreconditionError(err)
	}
	staged, err := s.configurations.Stage(*q)
	return staged, asPreconditionError(err)
}

// uploadFile stores a part of a staged file.
func (s *ConfigurationManager) uploadFile(_ context.Context, q *api.UploadRequest) (*struct{}, error) {
	return &struct{}{}, asPreconditionError(s.configurations.Upload(*q))
}

// confirmConfiguration confirms or rolls back the push that is awaiting confirmation.
func (s *ConfigurationManager) confirmConfiguration(ctx context.Context, q *api.ConfirmRequest) (*api.UnconfirmedPush, error) {
	by := *q
	by.By = actorName(ctx, q.By)
	response, err := s.configurations.Confirm(ctx, by)
	return response, asPreconditionError(err)
}

// PreviewConfiguration replays recorded mail through a configuration to preview its impact, and reports progress to the
// callback. Only administrators may use it, because the configuration can name any file or database.
func (s *ConfigurationManager) PreviewConfiguration(ctx context.Context, q api.PreviewRequest, progress func(*api.PreviewPart) error) (*api.Preview, error) {
	if q.Since.IsZero() || q.Since.Unix() < 0 || (q.Until != nil && !q.Since.Before(q.Until.Time)) {
		return nil, errors.New("cannot replay past mail: the start time (since) must be set and must be earlier than the end time (until)")
	}
	return s.configurations.Preview(ctx, q, progress)
}

// streamPreview streams the progress of Forecast, followed by its result.
func (s *ConfigurationManager) streamPreview(ctx context.Context, q *api.PreviewRequest, send func(*api.PreviewPart) error) error {
	f, err := s.PreviewConfiguration(ctx, *q, send)
	if err != nil {
		return withConnectCode(asPreconditionError(err))
	}
	return send(&api.PreviewPart{Preview: f})
}
