//! The cluster under test: its processes, and the ways to reach them.

pub mod access;
pub mod cluster;
pub mod connection;
pub mod group;
pub mod node;
pub mod view;
