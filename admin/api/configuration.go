package api

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"connectrpc.com/connect/v2"
)

// Configuration is a member's report on the shared part of its configuration.
type Configuration struct {
	// Digest is equal on nodes that run the same configuration. Number identifies the matching pushed
	// configuration, or is 0 if no retained one matches.
	Digest string `json:"digest"`
	Number uint64 `json:"number,omitempty"`
	// ReloadPending means that the node's file has changed but has not been reloaded.
	ReloadPending bool `json:"unread,omitempty"`
	// Restart lists the changed keys that take effect only after a restart.
	Restart []string `json:"restart,omitempty"`
	// Error is why the node is not running the latest pushed configuration.
	Error string `json:"error,omitempty"`
	// ManagedBy is the node's cluster.managed_by: push, files, or "" if it is not set.
	ManagedBy string `json:"managed_by,omitempty"`
	// NoPushes means that the node is a witness that gets no pushes, because encryption is on.
	NoPushes bool `json:"no_pushes,omitempty"`
	// TLSKeys lists the keys of the node-specific section tls on which other settings depend, and says whether the node
	// sets each.
	TLSKeys map[string]bool `json:"tls_keys,omitempty"`
	// FailingHops holds the error of each next hop whose check fails. CheckingHops means that the check with the
	// running configuration has not finished.
	FailingHops  map[string]string `json:"failing_hops,omitempty"`
	CheckingHops bool              `json:"checking_hops,omitempty"`
	// HopAlterations is nil for a node of the latest release.
	HopAlterations *HopAlterations `json:"hop_alterations,omitempty"`
	// Preview is the progress of the preview with which the node is checking a change, or nil.
	Preview *PreviewPart `json:"preview,omitempty"`
	// Defects lists the first of the running configuration's defects, and DefectCount counts them all.
	Defects     []Defect `json:"defects,omitempty"`
	DefectCount int      `json:"defect_count,omitempty"`
	Edits
}

// HopAlterations relates a node's checks of next hops to its revisions, which count the settings that it has loaded since it started.
type HopAlterations struct {
	Revision uint64 `json:"revision"`
	// Failing holds, for each failing hop, the revision that last altered the stage at which it fails.
	Failing map[string]uint64 `json:"failing,omitempty"`
	// Unchecked is the latest revision that has altered a hop whose check has not finished, or 0.
	Unchecked uint64 `json:"unchecked,omitempty"`
}

// Since returns what a has that is newer than an earlier report of the same node. The result is empty if either is nil.
func (a *HopAlterations) Since(earlier *HopAlterations) (newer HopAlterations) {
	if a == nil || earlier == nil {
		return newer
	}
	newer.Failing = maps.Clone(a.Failing)
	maps.DeleteFunc(newer.Failing, func(_ string, revision uint64) bool { return revision <= earlier.Revision })
	if a.Unchecked > earlier.Revision {
		newer.Unchecked = a.Unchecked
	}
	return newer
}

// StoredConfiguration describes a configuration stored in the cluster.
type StoredConfiguration struct {
	Number uint64 `json:"number"`
	Digest string `json:"digest"`
	By     string `json:"by"`
	At     Time   `json:"at"`
	// Reason is the author's explanation, such as a commit, or "".
	Reason string `json:"reason,omitempty"`
	// Changes names the settings and files that differ from the previous configuration, if that is known.
	Changes string `json:"changes,omitempty"`
	// ConfirmedBy names who confirmed it, if it is the subject of the latest trial.
	ConfirmedBy string `json:"confirmed_by,omitempty"`
}

// DiffName returns the label of p in a diff. The zero value stands for the configuration that a node runs.
func (p StoredConfiguration) DiffName() string {
	if p.Number == 0 {
		return "current configuration"
	}
	return fmt.Sprint("configuration ", p.Number)
}

// PushRequest makes all members run a configuration: either Text, or the earlier one with that Number.
type PushRequest struct {
	Text   string `json:"text,omitempty"`
	Number uint64 `json:"number,omitempty"`
	// CheckOnly stops before anything is stored. The request is otherwise refused for the same reasons.
	CheckOnly bool `json:"check,omitempty"`
	// Accept answers the questions with these names, and Force all of them.
	Accept []QuestionName `json:"accept,omitempty"`
	Force  bool           `json:"force,omitempty"`
	// PreviewMS is the time limit for a preview of the latest mail. If it is 0, there is no preview, and the remaining
	// questions are reported like those of safety checks.
	PreviewMS int64  `json:"preview_ms,omitempty"`
	By        string `json:"by,omitempty"`
	// Reason is recorded with the version and in the audit log.
	Reason string `json:"why,omitempty"`
	// ConfirmSeconds, if not 0, rolls the push back unless it is confirmed within that time. It is rolled back
	// immediately if more mail is rejected or deferred than the last hour's traffic predicts.
	ConfirmSeconds int64 `json:"confirm_seconds,omitempty"`
	// ExpectedNumber, if set, rejects the push unless the newest configuration has this number, which is 0 if there is none.
	ExpectedNumber *uint64 `json:"after,omitempty"`
	// BaseDigests lists the digests of the configurations that Text was edited from, separated by white space. If there
	// are any, the push needs consent unless the newest configuration is among them.
	BaseDigests string `json:"bases,omitempty"`
	// FromNodeDirectory means that Text comes from the directory of the node that receives the request.
	FromNodeDirectory bool `json:"own,omitempty"`
	// OnNode means that Text was written on a node, but not in its directory, as in the web UI.
	OnNode bool `json:"on_node,omitempty"`
	// Interactive marks a single change, as opposed to a deployment. The credentials that it removes are revoked.
	Interactive bool `json:"interactive,omitempty"`
	// Partial marks a change of single files, which must neither end a trial nor replace edits of other files.
	Partial bool `json:"partial,omitempty"`
	// KeepUsers keeps the current content of the files with passwords and API keys.
	KeepUsers bool `json:"keep_users,omitempty"`
	// Discard pushes nothing, and sets the edits in the receiving node's directory aside.
	Discard bool `json:"discard,omitempty"`
}

// UnconfirmedPush is a push that awaits confirmation or has been rolled back.
type UnconfirmedPush struct {
	Number uint64 `json:"number"`
	// Until is the confirmation deadline. Exceeding the shares in Limits triggers an earlier rollback.
	Until  Time          `json:"until"`
	Limits FailureRatios `json:"most"`
	// RollbackReason is the reason for the rollback, or "" while the push is pending.
	RollbackReason string `json:"taken_back,omitempty"`
	// Unchanged is set in the response to a ConfirmRequest that had nothing to confirm.
	Unchanged bool `json:"unchanged,omitempty"`
}

// ConfirmRequest confirms the pending push or, with Rollback, rolls it back.
type ConfirmRequest struct {
	// Ensure makes a confirmation succeed if the latest configuration needs none.
	Ensure bool `json:"ensure,omitempty"`
	// Number, if not 0, identifies the intended push.
	Number   uint64 `json:"number,omitempty"`
	Rollback bool   `json:"back,omitempty"`
	By       string `json:"by,omitempty"`
}

// Redacted returns the request without the configuration text, which contains secrets, for logging.
func (q PushRequest) Redacted() any {
	q.Text = ""
	q.BaseDigests = ""
	return q
}

// PushResponse is the result of a push on each member.
type PushResponse struct {
	// Pushed has the number 0 if nothing was pushed, as when a member found errors.
	Pushed StoredConfiguration `json:"pushed,omitzero"`
	// Nodes holds the result for each member.
	Nodes []NodePushResult `json:"nodes"`
	// Questions lists the questions that the request has not answered. If there are any, nothing was pushed.
	Questions []Question `json:"questions,omitempty"`
	// Preview is nil if the request wants none, if the settings are unchanged or invalid, and for an undo of the latest change.
	Preview *Impact `json:"preview,omitempty"`
	// Unconfirmed is set if the push must be confirmed.
	Unconfirmed *UnconfirmedPush `json:"unconfirmed,omitempty"`
	// Unchanged means that the configuration equals the latest one, which Pushed then describes.
	Unchanged bool `json:"unchanged,omitempty"`
	// ReplacedBy is set if a later push or rollback ended the wait for the members. Those without Active may
	// have applied this configuration briefly.
	ReplacedBy *StoredConfiguration `json:"replaced_by,omitempty"`
	// Notes name the changes that the push leaves out or that need a restart, one sentence each.
	Notes []string `json:"notes,omitempty"`
	// Previous is the number of the configuration to which a rollback of this push returns, or 0 if there is none.
	Previous uint64 `json:"previous,omitempty"`
	// Edited lists the files that have changed on the receiving node since its last apply or reload, and Irreversible
	// those of them that a rollback of this push cannot restore. Only "quorumta apply" gets them.
	Edited       []string `json:"edited,omitempty"`
	Irreversible []string `json:"irreversible,omitempty"`
	// LoadedEdits lists the edited keys and tables that the receiving node uses although the push was rejected.
	LoadedEdits []string `json:"loaded_edits,omitempty"`
	// UselessLines describes the new lines of tables that have no effect. They do not keep a partial push from being applied.
	UselessLines []string `json:"useless_lines,omitempty"`
}

// NodePushResult is the result of a push on one member.
type NodePushResult struct {
	Name string `json:"name"`
	// Active means that the node runs the configuration. Down means that it did not respond, and will apply it
	// when it returns.
	Active bool `json:"runs,omitempty"`
	Down   bool `json:"away,omitempty"`
	// Output holds the lines of "quorumta check" on that node, with locations as pushed:LINE:COLUMN. If Invalid is
	// set, nothing was pushed.
	Output  []string `json:"said,omitempty"`
	Invalid bool     `json:"wrong,omitempty"`
	// StopsMail says why the configuration would stop all mail. It is then pushed only with consent.
	StopsMail string `json:"stops,omitempty"`
	Error     string `json:"error,omitempty"`
}

// ShowConfigurationRequest requests a pushed configuration by number. 0 means the newest or, if none has been
// pushed, the node's own.
type ShowConfigurationRequest struct {
	Number uint64 `json:"number,omitempty"`
}

// ShownConfiguration is a configuration without its secrets.
type ShownConfiguration struct {
	Pushed StoredConfiguration `json:"pushed,omitzero"`
	Text   string              `json:"text"`
	// Files lists the paths of the files that were pushed with it. A witness does not know them.
	Files []string `json:"files,omitempty"`
	// Stale is set if the newest configuration was requested, but the node has no contact with a quorum.
	Stale bool `json:"stale,omitempty"`
	// Unconfirmed is set if it needed confirmation and has not received it. A rollback to it raises QuestionUnconfirmed.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
}

// DiffRequest compares the text of a configuration with a pushed one. Number 0 means the newest or, if none has
// been pushed, the one that the node runs.
type DiffRequest struct {
	Text   string `json:"text"`
	Number uint64 `json:"number,omitempty"`
	// Name labels Text in the diff.
	Name string `json:"name,omitempty"`
}

// ConfigurationDiff is the response to a DiffRequest.
type ConfigurationDiff struct {
	// ShownConfiguration is the configuration that the text was compared with.
	ShownConfiguration
	// Diff is a unified diff without secrets.
	Diff string `json:"diff"`
	// Notes name the changes that a push would leave out or that need a restart, one sentence each.
	Notes []string `json:"notes,omitempty"`
}

// ErrDiffUnavailable means that the caller lacks the admin role.
var ErrDiffUnavailable = errors.New("cannot compare secrets and node-specific settings: you lack the admin role")

// DiffConfiguration compares a configuration with a pushed one, or returns ErrDiffUnavailable.
func (c *Client) DiffConfiguration(ctx context.Context, q DiffRequest) (*ConfigurationDiff, error) {
	a, err := c.send(ctx, ProcConfigurationDiff, &q)
	switch {
	case connect.CodeOf(err) == connect.CodePermissionDenied:
		return nil, ErrDiffUnavailable
	case err != nil:
		return nil, explainError(err)
	}
	return decodeResponse[ConfigurationDiff](a)
}
