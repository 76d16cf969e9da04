//! The administrative documents of the HTTP API. The server, the OpenAPI document and the command line share these
//! types, and their doc comments are the descriptions of their schemas.
//!
//! A command may talk to a node of another release. So an answer's type ignores unknown fields, takes unknown words,
//! and has a default for each field that the previous release lacks. A request's type refuses unknown fields.

mod accounts;
mod activity;
mod backups;
mod buckets;
mod changes;
mod cluster;
mod controls;
mod health;
mod security;
mod status;
mod words;

pub use accounts::{AccountView, AccountsView, BUSIEST_MAX, CallerView};
pub use activity::{SAMPLES_MAX, SLOW_REQUESTS_MAX, Sample, SlowRequest, SlowView, StatsView};
pub use backups::{
    BackupContent, BackupJob, BackupJobKind, BackupJobState, BackupStatus, BackupView, BackupsView, NewBackup, Restore,
    RestorePlan, Verification,
};
pub use buckets::{
    BucketApi, BucketMode, BucketSettings, BucketView, BucketsView, ConflictRule, Databases, DurabilityLevel,
    MoveStage, MoveView, OrderScope, PartitionRow, PartitionsView, PlacementView, RingView, StorageKind, Ttl, TtlScope,
};
pub use changes::{ChangeBody, PlanRow, PlanView, RescueRequest, RescueView};
pub use cluster::{
    Blocked, BucketGroupView, ClusterState, ClusterView, CopyRow, GroupState, GroupView, MovesView, NodeLiveness,
    NodeRow, NodeState, UpgradeState, UpgradeView,
};
pub(crate) use controls::FAULT_MS_MAX;
pub use controls::{FaultSet, FsyncFault, PaceBody, PaceView};
pub use health::{CheckupView, Finding, Severity};
pub use security::{
    GrantChange, Lacking, NewKey, NewUser, NodeSecurity, Rotated, Rotation, SecretText, SecureMember, SecurePlan,
    SecureRequest, User, UserChanged, UserKey, Users,
};
pub use status::{
    ActorView, AntiEntropyView, BacklogView, BlockReason, BlockView, CacheView, CircuitState, ClockView,
    DataCentreView, HintsForView, HintsView, HotKey, PeerQueue, QueuesView, ScalingState, ScalingView, ScrubView,
    StandbyView, StatusView, StoreView, TombstoneGcView, TransferKind, TransferView, WaitReason, WaitView, WorkView,
};
