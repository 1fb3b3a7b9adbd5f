//! The RPC module of `systole-cluster`.

/// RPC between nodes and from tools. **Only the admin requests and responses are for new
/// programs.**
pub mod rpc {
    #[doc(hidden)]
    pub use self::{
        AccessGrant as Grant, AccessTokenClaims as Ticket, AdminResponse as AdminAnswer,
        ApiTokenInfo as Entry, AuthenticatedClient as Guest, AuthorizationError as Denied,
        BearerSecret as Hidden, BootstrapParams as Founding, CERTIFICATE_DAYS_OPTION as LIFETIME,
        CallDecodeError as Unread, CertificateFields as Facts, CertificateSpec as Issue,
        CertificateSummary as CertificateNote, ClusterCa as Authority,
        ClusterMetricsExporters as Tellers, CommandStamp as Stamp, CommonAdminHandler as Common,
        EnrollmentParams as Introduction, HEALTH_REPORT_CALL as CHECKUP,
        HealthReportRequest as CheckupRequest, ImpersonatedRequest as Behalf,
        JoinHandler as Doorkeeper, JoinParams as Joining, JoinToken as Token, KeyAndCsr as NewKey,
        LinkedCluster as ClusterAt, ListenerHandle as Listening, LoginCodeStore as Notes,
        MetricsResponse as Measured, NodeHealthReport as NodeReport,
        NodeInputsRequest as InputsAsk, NodeInputsResponse as InputsTold,
        NodeReportPartRequest as PartAsk, PeerCertificateRequest as CertificateQuestion,
        PeerResponse as PeerAnswer, REPORT_PART_CALL as PART, RedeemLoginCode as NoteAsk,
        RedeemResult as Taken, RemoteCertificateInfo as Shown, RemoteChannel as Line,
        ReportPartRequest as PartRequest, ReportPartResponse as PartAnswer,
        ReportPartSpec as PartWanted, ResolvedToken as Whole, SavedSchedulerInput as KeptInput,
        SecretRequest as SecretAsk, SecretResponse as SecretTold, SecretVersionInfo as KnownSecret,
        TokenLedger as Register, TokenRegistry as Book, TokenSigner as Sealer,
        UnconfirmedChangeInfo as TrialNote, UserCredential as Pass, WEB_AUTH_CALL as GUESTS,
        WebAuthRequest as GuestAsk, WebAuthResponse as GuestTold, WebCa as SiteAuthority,
        WebCertificate as Site, certificate_expiry as good_until, ensure_authkey as keep_authkey,
        ensure_not_member as refuse_member, load_custom_certificate as own_site,
        matches_host as is_named, parse_certificate as certificate_of,
        renew_if_expired as renew_if_ended, wait_for_enrollment as await_name,
    };
    pub use systole_cluster::rpc::{
        ADMIN_GROUP, AccessGrant, AccessTokenClaims, AdminCall, AdminRequest, AdminResponse,
        AdminService, ApiTokenInfo, AuthenticatedClient, AuthorizationError, BearerSecret,
        BootstrapParams, CERTIFICATE_DAYS_OPTION, CallDecodeError, Caller, CertificateFields,
        CertificateSpec, CertificateSummary, ChangeNotice, Client, ClusterCa,
        ClusterMetricsExporters, ClusterStatus, CommandStamp, CommonAdminHandler, DISK_FULL_MIB,
        DISK_HANGS_MS, EnrollmentParams, Error, FromRemote, HEALTH_REPORT_CALL,
        HealthReportRequest, INPUTS, ImpersonatedRequest, Incoming, InputsRequest, JoinHandler,
        JoinParams, JoinToken, KeyAndCsr, Keyring, LinkedCluster, ListenerHandle, LoginCodeStore,
        METRICS, MetricsResponse, MetricsSettings, NodeConfig, NodeHealthReport, NodeInputs,
        NodeInputsRequest, NodeInputsResponse, NodeReportPartRequest, OWNER, PORT, PathState,
        PathStatus, Paths, PeerCall, PeerCertificateRequest, PeerRequest, PeerResponse,
        PeerService, Peers, Profile, Question, REMOTE_PORT, REPORT_PART_CALL, RedeemLoginCode,
        RedeemResult, RemoteCertificateInfo, RemoteChannel, RemoteConfig, RemoteKeys,
        ReportPartRequest, ReportPartResponse, ReportPartSpec, ResolvedToken, SECRETS,
        SavedSchedulerInput, Scope, Secret, SecretRequest, SecretResponse, SecretVersionInfo,
        ShortToken, ToRemote, TokenLedger, TokenRegistry, TokenSigner, UnconfirmedChangeInfo,
        UserCredential, WEB_AUTH_CALL, WEB_PORT, WebAuthRequest, WebAuthResponse, WebCa,
        WebCertificate, WebSettings, any_node, authkey, authorise, call_all_blocking,
        call_blocking, call_remote, certificate_expiry, enrol, ensure_authkey, ensure_not_member,
        init, introduce, join, lease_address, load_custom_certificate, make_token, matches_host,
        names_in, parse_address, parse_certificate, renew_if_expired, serve_peers, serve_remote,
        serve_tools, this_node, to_pem, wait_for_enrollment,
    };
    #[doc(hidden)]
    pub use systole_cluster::rpc::{
        HandoverTicket, JOIN_TOKENS_CALL, JoinTokenInfo, JoinTokenKind, JoinTokenRequest,
        JoinTokenSpec, MembershipReport, ProxySettings, WEB_SESSION_CALL, WebSessionRequest,
        WebSessionResponse, copy_settings, has_joined_with, init_successor, init_with, proxy_user,
        query_membership,
    };
}
