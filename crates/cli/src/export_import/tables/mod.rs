//! Export and import of DynamoDB's tables, in DynamoDB's own JSON.

pub(crate) mod export;
pub(crate) mod import;
mod items;
mod line;
mod s3;
mod schema;
pub(crate) mod source;
mod trial;

pub(crate) use items::whole_text;
pub(crate) use schema::beside as schema_beside;
