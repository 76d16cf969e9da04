//! Tests of the HTTP frontend, over the real core with an in-memory disk. Every reply is checked against the route
//! table and the OpenAPI document: an undocumented status, header or field fails the test that met it.

mod batch;
mod cluster;
mod commands;
mod consistent;
mod documents;
mod failures;
mod hold;
mod import;
mod kv;
mod lists;
mod properties;
mod reference;
mod schema;
mod server;
mod table;
