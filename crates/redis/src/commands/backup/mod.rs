//! The commands behind exports and imports. They exchange keys as [pieces](crate::backup::piece).

mod export;
mod import;

use crate::execution::flags::{GROWS, NO_SCRIPT, READ, WRITE};
use crate::execution::spec::{NONE, Need, ONE, Spec, spec};

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("torc.export", -2, READ | NO_SCRIPT, NONE, "torc", export::export, "Serves GET /v1/records"),
    spec!("torc.import", -3, WRITE | GROWS | NO_SCRIPT, ONE, "torc", import::import, "Serves PUT /v1/records")
        .needing(Need::Manage),
];
