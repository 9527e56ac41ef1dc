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
	ProcAuditList            Procedure[AuditRequest, Audit]                          = "AuditList"
	ProcAuditFollow          Procedure[AuditFollowRequest, AuditFeed]                = "AuditFollow"
	ProcAccessFind           Procedure[FindAccessRequest, FoundAccess]               = "AccessFind"
	ProcAccessList           Procedure[struct{}, AccessList]                         = "AccessList"

	ProcConfigurationDiff   Procedure[DiffRequest, ConfigurationDiff] = "ConfigurationDiff"
	ProcConfigurationImpact Procedure[ImpactRequest, ImpactAnswer]    = "ConfigurationImpact"
	ProcConfigurationStage  Procedure[StageRequest, Staged]           = "ConfigurationStage"
	ProcConfigurationUpload Procedure[UploadRequest, struct{}]        = "ConfigurationUpload"
	ProcQueueImportPart     Procedure[ImportRequest, Done]            = "QueueImportPart"

	ProcMessageSearch Procedure[SearchRequest, Search]       = "MessageSearch"
	ProcRefusalSearch Procedure[SearchRequest, Rejections]   = "RefusalSearch"
	ProcQueueList     Procedure[ListRequest, List]           = "QueueList"
	ProcQueueCount    Procedure[CountRequest, Totals]        = "QueueCount"
	ProcQueueShow     Procedure[ShowRequest, Show]           = "QueueShow"
	ProcTopList       Procedure[TopRequest, Top]             = "TopList"
	ProcClientList    Procedure[ClientsRequest, ClientList]  = "ClientList"
	ProcEvents        Stream[EventsRequest, Event]           = "Events"
	ProcEventPage     Procedure[EventPageRequest, EventPage] = "EventPage"

	ProcQueueContent          Procedure[ContentRequest, Content]    = "QueueContent"
	ProcClusterBackup         Stream[BackupRequest, BackupPart]     = "ClusterBackup"
	ProcConfigurationForecast Stream[ForecastRequest, ForecastPart] = "ConfigurationForecast"
	ProcNodeProfile           Procedure[ProfileRequest, Profile]    = "NodeProfile"
	ProcViewLink              Procedure[struct{}, WebLink]          = "ViewLink"

	ProcQueueAct     Procedure[ActionRequest, Done]   = "QueueAct"
	ProcQueueBounce  Procedure[BounceRequest, Done]   = "QueueBounce"
	ProcQueueReroute Procedure[RerouteRequest, Done]  = "QueueReroute"
	ProcQueueEdit    Procedure[EditRequest, Done]     = "QueueEdit"
	ProcQueueResend  Procedure[ResendRequest, Resent] = "QueueResend"
	ProcQueueResume  Procedure[ResumeRequest, Done]   = "QueueResume"
	ProcQueueImport  Procedure[ImportRequest, Done]   = "QueueImport"

	ProcSiteOrder       Procedure[SuspendRequest, Done]   = "SiteOrder"
	ProcSiteReroute     Procedure[Reroute, Done]          = "SiteReroute"
	ProcRateReset       Procedure[RateResetRequest, Done] = "RateReset"
	ProcClusterDrain    Procedure[DrainRequest, Done]     = "ClusterDrain"
	ProcClusterTransfer Procedure[TransferRequest, Done]  = "ClusterTransfer"

	ProcClusterToken         Procedure[TokenRequest, Token]         = "ClusterToken"
	ProcClusterRemove        Procedure[RemoveRequest, Done]         = "ClusterRemove"
	ProcClusterShards        Procedure[ShardsRequest, Done]         = "ClusterShards"
	ProcClusterUpgradeFinish Procedure[struct{}, UpgradeFinished]   = "ClusterUpgradeFinish"
	ProcClusterSkip          Procedure[SkipRequest, Done]           = "ClusterSkip"
	ProcEncryptionKeyAbandon Procedure[AbandonKeyRequest, Done]     = "EncryptionKeyAbandon"
	ProcNodeReload           Procedure[ReloadRequest, Reloaded]     = "NodeReload"
	ProcAccessGrant          Procedure[AccessRequest, Access]       = "AccessGrant"
	ProcAccessRevoke         Procedure[RevokeRequest, Done]         = "AccessRevoke"
	ProcAccessAllow          Procedure[AllowRequest, Done]          = "AccessAllow"
	ProcAuthorityExchange    Procedure[RotateRequest, Exchanged]    = "AuthorityExchange"
	ProcCertificateRenew     Procedure[RenewRequest, Renewed]       = "CertificateRenew"
	ProcConfigurationPush    Procedure[PushRequest, PushAnswer]     = "ConfigurationPush"
	ProcConfigurationConfirm Procedure[ConfirmRequest, Unconfirmed] = "ConfigurationConfirm"
)
