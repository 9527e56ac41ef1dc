package api

// Procedure is the name of a procedure that takes a Q and returns an A. The client and the server both use it, so the
// compiler checks that they agree on the types.
type Procedure[Q, A any] string

// Stream is like Procedure, for a procedure that returns any number of A.
type Stream[Q, A any] string

// The procedures of the admin API. Each is served at /v1/NAME.
const (
	ProcClusterStatus        Procedure[struct{}, Status]                             = "ClusterStatus"
	ProcClusterDigest        Procedure[DigestRequest, Digest]                        = "ClusterDigest"
	ProcClusterUpgradeStatus Procedure[struct{}, Upgrade]                            = "ClusterUpgradeStatus"
	ProcClusterUsage         Procedure[struct{}, Usage]                              = "ClusterUsage"
	ProcConfigurationShow    Procedure[ShowConfigurationRequest, ShownConfiguration] = "ConfigurationShow"
	ProcQueueBacklog         Procedure[BacklogRequest, Backlog]                      = "QueueBacklog"
	ProcQueueImportCheck     Procedure[ImportCheckRequest, ImportCheck]              = "QueueImportCheck"
	ProcOutcomeList          Procedure[OutcomesRequest, OutcomeList]                 = "OutcomeList"
	ProcChartShow            Procedure[ChartRequest, Chart]                          = "ChartShow"
	ProcDomainCheck          Procedure[DomainRequest, DomainReport]                  = "DomainCheck"
	ProcSiteList             Procedure[SitesRequest, Sites]                          = "SiteList"
	ProcAlertTest            Procedure[AlertTestRequest, AlertTest]                  = "AlertTest"
	ProcRateList             Procedure[RatesRequest, Rates]                          = "RateList"
	ProcAuditList            Procedure[AuditRequest, AuditResponse]                  = "AuditList"
	ProcAuditFollow          Procedure[AuditFollowRequest, AuditFeed]                = "AuditFollow"
	ProcAccessFind           Procedure[FindAccessRequest, FindAccessResponse]        = "AccessFind"
	ProcAccessList           Procedure[struct{}, AccessList]                         = "AccessList"

	ProcConfigurationDiff   Procedure[DiffRequest, ConfigurationDiff] = "ConfigurationDiff"
	ProcConfigurationImpact Procedure[ImpactRequest, ImpactResponse]  = "ConfigurationImpact"
	ProcConfigurationStage  Procedure[StageRequest, StageResponse]    = "ConfigurationStage"
	ProcConfigurationUpload Procedure[UploadRequest, struct{}]        = "ConfigurationUpload"
	ProcQueueImportPart     Procedure[ImportRequest, Result]          = "QueueImportPart"

	ProcMessageSearch   Procedure[SearchRequest, Search]       = "MessageSearch"
	ProcRejectionSearch Procedure[SearchRequest, Rejections]   = "RefusalSearch"
	ProcQueueList       Procedure[ListRequest, ListResponse]   = "QueueList"
	ProcQueueCount      Procedure[CountRequest, QueueTotals]   = "QueueCount"
	ProcQueueShow       Procedure[ShowRequest, ShowResponse]   = "QueueShow"
	ProcTopList         Procedure[TopRequest, TopResponse]     = "TopList"
	ProcClientList      Procedure[ClientsRequest, ClientList]  = "ClientList"
	ProcEvents          Stream[EventsRequest, NumberedEvent]   = "Events"
	ProcEventPage       Procedure[EventPageRequest, EventPage] = "EventPage"

	ProcQueueContent         Procedure[ContentRequest, Content]  = "QueueContent"
	ProcClusterBackup        Stream[BackupRequest, BackupPart]   = "ClusterBackup"
	ProcConfigurationPreview Stream[PreviewRequest, PreviewPart] = "ConfigurationForecast"
	ProcNodeProfile          Procedure[ProfileRequest, Profile]  = "NodeProfile"
	ProcWebLink              Procedure[struct{}, WebLink]        = "ViewLink"

	ProcQueueAction  Procedure[ActionRequest, Result]         = "QueueAct"
	ProcQueueBounce  Procedure[BounceRequest, Result]         = "QueueBounce"
	ProcQueueReroute Procedure[RerouteRequest, Result]        = "QueueReroute"
	ProcQueueEdit    Procedure[EditRequest, Result]           = "QueueEdit"
	ProcQueueResend  Procedure[ResendRequest, ResendResponse] = "QueueResend"
	ProcQueueResume  Procedure[ResumeRequest, Result]         = "QueueResume"
	ProcQueueImport  Procedure[ImportRequest, Result]         = "QueueImport"

	ProcSiteSuspend     Procedure[SuspendRequest, Result]   = "SiteOrder"
	ProcSiteReroute     Procedure[Reroute, Result]          = "SiteReroute"
	ProcRateReset       Procedure[RateResetRequest, Result] = "RateReset"
	ProcClusterDrain    Procedure[DrainRequest, Result]     = "ClusterDrain"
	ProcClusterTransfer Procedure[TransferRequest, Result]  = "ClusterTransfer"

	ProcClusterSurvive Procedure[SurviveRequest, SurviveResponse] = "ClusterSurvive"

	ProcClusterToken         Procedure[TokenRequest, TokenResponse]                 = "ClusterToken"
	ProcClusterRemove        Procedure[RemoveRequest, Result]                       = "ClusterRemove"
	ProcClusterShards        Procedure[ShardsRequest, Result]                       = "ClusterShards"
	ProcClusterUpgradeFinish Procedure[FinishUpgradeRequest, FinishUpgradeResponse] = "ClusterUpgradeFinish"
	ProcClusterSkip          Procedure[SkipRequest, Result]                         = "ClusterSkip"
	ProcEncryptionKeyAbandon Procedure[AbandonKeyRequest, Result]                   = "EncryptionKeyAbandon"
	ProcNodeReload           Procedure[ReloadRequest, ReloadResponse]               = "NodeReload"
	ProcAccessGrant          Procedure[AccessRequest, Access]                       = "AccessGrant"
	ProcAccessRevoke         Procedure[RevokeRequest, Result]                       = "AccessRevoke"
	ProcAccessAllow          Procedure[AllowRequest, Result]                        = "AccessAllow"
	ProcCARotate             Procedure[RotateRequest, RotateResponse]               = "AuthorityExchange"
	ProcCertificateRenew     Procedure[RenewRequest, RenewResponse]                 = "CertificateRenew"
	ProcConfigurationPush    Procedure[PushRequest, PushResponse]                   = "ConfigurationPush"
	ProcConfigurationConfirm Procedure[ConfirmRequest, UnconfirmedPush]             = "ConfigurationConfirm"
)
