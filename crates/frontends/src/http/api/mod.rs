//! The JSON documents of the HTTP API that the server writes and the command line reads, or the other way round.

mod security;

pub use security::{
    GrantChange, Lacking, NewKey, NewUser, NodeSecurity, Rotated, Rotation, SecretText, SecureMember, SecurePlan,
    SecureRequest, User, UserChanged, UserKey, Users,
};
