package admin

import (
	"context"
	"errors"

	"connectrpc.com/connect"

	"quorumta/admin/api"
)

// Configurations gives the server access to the configurations that are pushed to all nodes. Set all of its
// fields or none.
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

// SetConfigurations enables the procedures for pushed configurations. Call it before Serve.
func (s *Server) SetConfigurations(c Configurations) { s.configurations = c }

// maxConfirmSeconds is the longest confirmation timeout, one week.
const maxConfirmSeconds = 7 * 24 * 60 * 60

// maxPushReasonBytes limits the reason for a push, which is part of the cluster map.
const maxPushReasonBytes = 1000

var errNoConfigurations = errors.New("this node does not store pushed configurations; send the request to another node")

// pushConfiguration validates a push request and distributes the configuration to all members.
func (s *Server) pushConfiguration(ctx context.Context, q *api.PushRequest) (*api.PushResponse, error) {
	if s.configurations.Push == nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, errNoConfigurations)
	}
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
func (s *Server) showConfiguration(ctx context.Context, q *api.ShowConfigurationRequest) (*api.ShownConfiguration, error) {
	if s.configurations.Show == nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, errNoConfigurations)
	}
	stored, err := s.configurations.Show(ctx, q.Number)
	return stored, asPreconditionError(err)
}

// diffConfiguration compares a configuration with a pushed one. It changes nothing and is not audited, but
// requires the admin role because it reveals whether a secret has been guessed.
func (s *Server) diffConfiguration(ctx context.Context, q *api.DiffRequest) (*api.ConfigurationDiff, error) {
	if s.configurations.Diff == nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, errNoConfigurations)
	}
	diff, err := s.configurations.Diff(ctx, *q)
	return diff, asPreconditionError(err)
}

// summarizeImpact previews a configuration that is about to be applied. The push that follows is audited.
func (s *Server) summarizeImpact(ctx context.Context, q *api.ImpactRequest) (*api.ImpactResponse, error) {
	if s.configurations.Impact == nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, errNoConfigurations)
	}
	response, err := s.configurations.Impact(ctx, *q)
	return response, asPreconditionError(err)
}

// stageFiles begins an upload of files. Like uploadFile it is not audited, because the files have no effect until
// they are pushed.
func (s *Server) stageFiles(ctx context.Context, q *api.StageRequest) (*api.StageResponse, error) {
	if s.configurations.Stage == nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, errNoConfigurations)
	}
	if q.Checkout != nil {
		completed, err := s.configurations.Complete(ctx, *q.Checkout)
		return &api.StageResponse{Checkout: completed}, asPreconditionError(err)
	}
	staged, err := s.configurations.Stage(*q)
	return staged, asPreconditionError(err)
}

// uploadFile stores a part of a staged file.
func (s *Server) uploadFile(_ context.Context, q *api.UploadRequest) (*struct{}, error) {
	if s.configurations.Upload == nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, errNoConfigurations)
	}
	return &struct{}{}, asPreconditionError(s.configurations.Upload(*q))
}

// confirmConfiguration confirms or rolls back the push that is awaiting confirmation.
func (s *Server) confirmConfiguration(ctx context.Context, q *api.ConfirmRequest) (*api.UnconfirmedPush, error) {
	if s.configurations.Confirm == nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, errNoConfigurations)
	}
	by := *q
	by.By = actorName(ctx, q.By)
	response, err := s.configurations.Confirm(ctx, by)
	return response, asPreconditionError(err)
}

// PreviewConfiguration replays recorded mail through a configuration to preview its impact, and reports progress to the
// callback. Only administrators may use it, because the configuration can name any file or database.
func (s *Server) PreviewConfiguration(ctx context.Context, q api.PreviewRequest, progress func(*api.PreviewPart) error) (*api.Preview, error) {
	switch {
	case s.configurations.Preview == nil:
		return nil, errNoConfigurations
	case q.Since.IsZero() || q.Since.Unix() < 0 || (q.Until != nil && !q.Since.Before(q.Until.Time)):
		return nil, errors.New("cannot replay past mail: the start time (since) must be set and must be earlier than the end time (until)")
	}
	return s.configurations.Preview(ctx, q, progress)
}

// streamPreview streams the progress of Forecast, followed by its result.
func (s *Server) streamPreview(ctx context.Context, q *connect.Request[api.PreviewRequest], out *connect.ServerStream[api.PreviewPart]) error {
	f, err := s.PreviewConfiguration(ctx, *q.Msg, out.Send)
	if err != nil {
		return withConnectCode(asPreconditionError(err))
	}
	return out.Send(&api.PreviewPart{Preview: f})
}
