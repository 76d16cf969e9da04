//! The backups as DynamoDB's API shows them: each table within each whole backup of this cluster. Nothing here writes
//! to the target. The server begins the backups and restores that the API asks for.

mod catalog;
mod requests;
mod running;

pub use catalog::Catalog;
pub use requests::{Prepared, TableRestore};
pub use running::{being_copied, being_restored};
