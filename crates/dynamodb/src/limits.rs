//! DynamoDB's limits, as AWS documents them. Programs rely on their errors.

/// A request's body, once it is unpacked.
pub const REQUEST_BYTES_MAX: usize = 16 << 20;
/// The values in a request's JSON, of any type. It is Torc's own limit, which bounds the memory of their tree. The
/// largest item has 819,200 at most.
pub(crate) const JSON_VALUES_MAX: usize = 1 << 21;
/// The same, without the items that it puts. Torc's own too: the leader decodes those one at a time, but all the rest
/// at once.
pub(crate) const OTHER_JSON_VALUES_MAX: usize = 1 << 19;
pub(crate) const ATTRIBUTE_NAME_BYTES_MAX: usize = 65_535;
/// An item's names and values.
pub const ITEM_BYTES_MAX: usize = 400 << 10;
/// Levels of values in an item, of which its attributes are the first.
pub(crate) const NESTING_MAX: usize = 32;
pub(crate) const EXPRESSION_BYTES_MAX: usize = 4_096;
/// Operators and functions in one expression.
pub(crate) const OPERATORS_MAX: usize = 300;
pub(crate) const IN_OPERANDS_MAX: usize = 100;
/// A `#name` or `:value` itself.
pub(crate) const PLACEHOLDER_BYTES_MAX: usize = 255;
/// All placeholders of a request, with what they stand for.
pub(crate) const SUBSTITUTION_BYTES_MAX: usize = 2 << 20;
/// Four attributes in each half of a global index's key.
pub(crate) const KEY_CONDITIONS_MAX: usize = 8;
/// Torc's own, for the parser's stack. A deeper expression has too many operators, or redundant parentheses.
pub(crate) const PARENTHESES_MAX: usize = 400;
/// Torc's own, for the leader's time. No expression is long enough to reach it, but a legacy filter may be.
pub(crate) const CONDITION_OPERANDS_MAX: usize = 8_192;
/// Torc's own, for the leader's time: `AttributesToGet` or `AttributeUpdates`. No expression has room for so many.
pub(crate) const LEGACY_ATTRIBUTES_MAX: usize = 8_192;
/// Torc's own, for the size of a job: what `#names` stand for, from their second use on.
pub(crate) const REPEATED_NAME_BYTES_MAX: usize = 256 << 10;
pub(crate) const PARTITION_KEY_BYTES_MAX: usize = 2_048;
pub(crate) const SORT_KEY_BYTES_MAX: usize = 1_024;
pub(crate) const TABLE_NAME_BYTES_MAX: usize = 255;
/// A page ends with the item that brings the items read to this size.
pub(crate) const PAGE_BYTES_MAX: usize = 1 << 20;
/// Torc's own, for the leader's time: the work of a page or a BatchGetItem, in units of about a microsecond. It is well
/// below the 250 ms after which a node answers a read from its own records, and enough for a full page of items of 100
/// bytes with a filter.
pub(crate) const PAGE_WORK_MAX: usize = 100_000;
/// Torc's own, for the leader's time: the work on the items of any one request. A job that is stopped for its time
/// instead gets an error that SDKs retry.
pub(crate) const JOB_WORK_MAX: usize = 1_000_000;
/// Torc's own, for the leader's time: the scans of a page. The store passes a few thousand deleted records in each.
pub(crate) const PAGE_SCANS_MAX: usize = 256;
/// The keys and ranges of keys that one SELECT reads.
pub(crate) const STATEMENT_READS_MAX: usize = 50;
/// Torc's own, for the leader's time: the branches that a WHERE clause is multiplied out to. More than an IN has.
pub(crate) const STATEMENT_BRANCHES_MAX: usize = 128;
/// Torc's own, for the parser's stack: brackets, calls and operators within each other.
pub(crate) const STATEMENT_NESTING_MAX: usize = 200;
/// The name of a key attribute, a projected attribute or the TTL attribute.
pub(crate) const KEY_NAME_CHARS_MAX: usize = 255;
/// In each half of a global index's key. Together they keep the limit of one key, so an entry's name fits the store.
pub(crate) const KEY_ATTRIBUTES_MAX: usize = 4;
pub(crate) const LOCAL_INDEXES_MAX: usize = 5;
pub(crate) const GLOBAL_INDEXES_MAX: usize = 20;
/// `NonKeyAttributes` in all indexes of a table.
pub(crate) const PROJECTED_ATTRIBUTES_MAX: usize = 100;
/// Tables and global indexes together.
pub(crate) const TABLES_MAX: usize = 10_000;
pub(crate) const TAGS_MAX: usize = 50;
/// The keys and values of a table's tags.
pub(crate) const TAGS_BYTES_MAX: usize = 10 << 10;
pub(crate) const POLICY_BYTES_MAX: usize = 20 << 10;
pub(crate) const BATCH_READS_MAX: usize = 100;
/// The items in the reply to a batch of reads.
pub(crate) const BATCH_READ_BYTES_MAX: usize = 16 << 20;
pub(crate) const BATCH_WRITES_MAX: usize = 25;
pub(crate) const TRANSACTION_ITEMS_MAX: usize = 100;
/// The values in a transaction's request, and the items that one reads.
pub(crate) const TRANSACTION_BYTES_MAX: usize = 4 << 20;
/// What a batch leaves of a job's limits for all but items and their entries: keys, counts and expiry records.
pub(crate) const JOB_MARGIN_BYTES: usize = 1 << 20;
