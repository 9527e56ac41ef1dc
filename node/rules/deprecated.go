package rules

import (
	"log/slog"
	"time"

	"quorumta/delivery/dsn"
	"quorumta/delivery/smtpc"
	"quorumta/delivery/transport/owner"
	"quorumta/internal/config"
	"quorumta/internal/security/mailauth/returnpath"
)

// Unread is the former name of CredentialFileWarnings.
//
// Deprecated: Use [CredentialFileWarnings].
func Unread(f *config.File) (out []string) { return CredentialFileWarnings(f) }

// EndingClients is the former name of OAuthExpiryWarnings.
//
// Deprecated: Use [OAuthExpiryWarnings].
func EndingClients(f *config.File, now time.Time) (lines []string) {
	return OAuthExpiryWarnings(f, now)
}

// Dead is the former name of TableWarnings.
//
// Deprecated: Use [TableWarnings].
func Dead(f *config.File) []string { return TableWarnings(f) }

// KeptFields is the former name of ReferencedHeaders.
//
// Deprecated: Use [ReferencedHeaders].
func KeptFields(f *config.File) (names []string) { return ReferencedHeaders(f) }

// LookAtVars is the former name of UsesRuleVariables.
//
// Deprecated: Use [UsesRuleVariables].
func LookAtVars(f *config.File) func(transport string) bool { return UsesRuleVariables(f) }

// Reports is the former name of CompileDSN.
//
// Deprecated: Use [CompileDSN].
func Reports(f *config.File, log *slog.Logger) (*dsn.Builder, error) { return CompileDSN(f, log) }

// Keep is the former name of Activate.
//
// Deprecated: Use [Opened.Activate].
func (o *Opened) Keep() { o.Activate() }

// Drop is the former name of Discard.
//
// Deprecated: Use [Opened.Discard].
func (o *Opened) Drop() { o.Discard() }

// Keep is the former name of Activate.
//
// Deprecated: Use [OpenedLogins.Activate].
func (o *OpenedLogins) Keep() { o.Activate() }

// Lend is the former name of ActivateTemporarily.
//
// Deprecated: Use [OpenedLogins.ActivateTemporarily].
func (o *OpenedLogins) Lend() { o.ActivateTemporarily() }

// Drop is the former name of Discard.
//
// Deprecated: Use [OpenedLogins.Discard].
func (o *OpenedLogins) Drop() { o.Discard() }

// AskWhoVouches is the former name of UsesSenderAuth.
//
// Deprecated: Use [UsesSenderAuth].
func AskWhoVouches(f *config.File) bool { return UsesSenderAuth(f) }

// ActsForOthers is the former name of RunsAsOtherUsers.
//
// Deprecated: Use [RunsAsOtherUsers].
func ActsForOthers(f *config.File, node owner.Owner) bool { return RunsAsOtherUsers(f, node) }

// Foreign is the former name of CheckTransportUsers.
//
// Deprecated: Use [CheckTransportUsers].
func Foreign(f *config.File, describe func(owner.Owner) string) config.Faults {
	return CheckTransportUsers(f, describe)
}

// Sessions is the former name of SMTPClientOptions.
//
// Deprecated: Use [SMTPClientOptions].
func Sessions(f *config.File) smtpc.Options { return SMTPClientOptions(f) }

// Exposed is the former name of SecurityWarnings.
//
// Deprecated: Use [SecurityWarnings].
func Exposed(f *config.File) []string { return SecurityWarnings(f) }

// Shut is the former name of NoMailReason.
//
// Deprecated: Use [NoMailReason].
func Shut(f *config.File) string { return NoMailReason(f) }

// Unfit is the former name of PasswordHashWarnings.
//
// Deprecated: Use [PasswordHashWarnings].
func Unfit(f *config.File) []string { return PasswordHashWarnings(f) }

// Returns is the former name of CompileReturnPaths.
//
// Deprecated: Use [CompileReturnPaths].
func Returns(f *config.File) (*returnpath.Rules, error) { return CompileReturnPaths(f) }

// NameClients is the former name of UsesClientName.
//
// Deprecated: Use [UsesClientName].
func NameClients(f *config.File) bool { return UsesClientName(f) }

// Later is the former name of LazyLoadErrors.
//
// Deprecated: Use [LazyLoadErrors].
func Later(f *config.File) config.Faults { return LazyLoadErrors(f) }

// Encodings is the former name of EncodingWarnings.
//
// Deprecated: Use [EncodingWarnings].
func Encodings(f *config.File) []string { return EncodingWarnings(f) }
