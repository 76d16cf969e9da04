//! The messages of gRPC's health service, `grpc.health.v1.Health`, which etcd serves too. They have no JSON form.

#[derive(Clone, PartialEq, prost::Message)]
pub struct HealthCheckRequest {
    /// Empty for the server as a whole.
    #[prost(string, tag = 1)]
    pub service: String,
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct HealthCheckResponse {
    #[prost(int32, tag = 1)]
    pub status: i32,
}

impl HealthCheckResponse {
    pub const SERVING: Self = Self { status: 1 };
    pub const NOT_SERVING: Self = Self { status: 2 };
    pub const SERVICE_UNKNOWN: Self = Self { status: 3 };
}
