//! Export and import of DynamoDB's tables, in DynamoDB's own JSON.

pub mod export;
pub mod import;
mod items;
mod line;
mod s3;
mod schema;
pub mod source;
mod trial;

pub use items::whole_text;
pub use schema::beside as schema_beside;
