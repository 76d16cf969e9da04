//! Directories that Torc 0.1.0 has written are converted, and real nodes run on them. `torc` must lie beside
//! `torc-migrate`.

mod crashes;
mod fixture;
mod node;
mod refusals;
mod served;
