//! The bounds of a script, each with its reason.
//!
//! The time limit is not among them, since this crate reads no clock. It is `JOB_MS_MAX` in `core/src/base/limits.rs`,
//! and bounds the whole *job*: the pipeline or transaction that runs the script. While the script is paused,
//! `core/src/consistent/leader/service.rs` aborts a job that is past it. For stale reads
//! `core/src/consistent/reads/stale.rs` does so, and for a job over several Raft groups
//! `txn/src/coordinator/commit/transaction.rs`. Loading a library is also bounded by `REGISTER_WORK_MAX` in
//! `redis/src/limits.rs`.

/// The memory of a script: its values, its syntax tree and its reply together. A node runs one script at a time for
/// each bucket that it leads.
pub(crate) const MEMORY_BYTES_MAX: usize = 64 << 20;

/// Converts steps to the microseconds in which a job counts its work. A step is the work of one node of the syntax
/// tree.
pub(crate) const STEPS_PER_US: usize = 50;

/// After so many steps a script pauses and reports its work, so that its job can yield the thread or be aborted.
pub(crate) const SLICE_STEPS: usize = 200 * STEPS_PER_US;

/// The stack of a script. The system provides only the pages that are touched.
pub(crate) const STACK_BYTES: usize = 16 << 20;

/// The stack of a coroutine. It counts as memory in full.
pub(crate) const COROUTINE_STACK_BYTES: usize = 256 << 10;

/// The part of a stack that stays free for code that does not check its depth: formatting, allocating, freeing.
pub(crate) const STACK_RESERVE_BYTES: usize = 96 << 10;

/// Texts and syntax trees that a node keeps for their next use.
pub(crate) const CACHE_BYTES_MAX: usize = 16 << 20;

/// The length of an error message, which is meant for people. A longer one is cut off.
pub(crate) const ERROR_BYTES_MAX: usize = 64 << 10;

/// A longer string is not converted to a number, because the conversion can't pause.
pub(crate) const NUMBER_BYTES_MAX: usize = 128 << 10;

/// The lines that `redis.log` passes on for one script, so that a loop does not flood the log.
pub(crate) const LOG_LINES_MAX: usize = 100;
pub(crate) const LOG_LINE_BYTES_MAX: usize = 1024;

/// Calls within calls, as in Lua 5.1.
pub(crate) const CALLS_MAX: usize = 20_000;

/// Results of `unpack` and its kin, as in Lua 5.1.
pub(crate) const RESULTS_MAX: usize = 8_000;

/// Nested blocks and expressions, as in Lua 5.1.
pub(crate) const SYNTAX_DEPTH_MAX: usize = 200;

/// Local variables of a function, as in Lua 5.1.
pub(crate) const LOCALS_MAX: usize = 200;

/// Outer variables that a function uses, as in Lua 5.1.
pub(crate) const UPVALUES_MAX: usize = 60;

/// Tables that `__index` or `__newindex` leads through, as in Lua 5.1.
pub(crate) const DELEGATIONS_MAX: usize = 100;

/// Captures of a pattern, as in Lua 5.1.
pub(crate) const CAPTURES_MAX: usize = 32;
