//! DynamoDB's limits, as AWS documents them. Programs rely on their errors.

/// The size of a request's body after decompression.
pub const REQUEST_BYTES_MAX: usize = 16 << 20;
/// The number of values of any type in a request's JSON. This is Torc's own limit, which bounds the memory of the
/// parsed tree. The largest item has at most 819,200 values.
pub(crate) const JSON_VALUES_MAX: usize = 1 << 21;
/// The number of JSON values outside the items that a request puts. This is Torc's own limit too: the leader decodes
/// those items one at a time, but all the rest at once.
pub(crate) const OTHER_JSON_VALUES_MAX: usize = 1 << 19;
pub(crate) const ATTRIBUTE_NAME_BYTES_MAX: usize = 65_535;
/// The size of an item: the sum of its attributes' names and values.
pub const ITEM_BYTES_MAX: usize = 400 << 10;
/// How deeply values may nest in an item. Its top-level attributes are level 1.
pub(crate) const NESTING_MAX: usize = 32;
pub(crate) const EXPRESSION_BYTES_MAX: usize = 4_096;
/// Operators and functions in one expression.
pub(crate) const OPERATORS_MAX: usize = 300;
pub(crate) const IN_OPERANDS_MAX: usize = 100;
/// The length of a `#name` or `:value` placeholder itself.
pub(crate) const PLACEHOLDER_BYTES_MAX: usize = 255;
/// The total size of a request's placeholders and of what they stand for.
pub(crate) const SUBSTITUTION_BYTES_MAX: usize = 2 << 20;
/// A global index may have four attributes in its partition key, and four in its sort key.
pub(crate) const KEY_CONDITIONS_MAX: usize = 8;
/// Torc's own limit on nested parentheses, which bounds the parser's stack. A deeper expression is invalid anyway: it
/// has too many operators, or redundant parentheses.
pub(crate) const PARENTHESES_MAX: usize = 400;
/// Torc's own limit, which bounds the leader's time. No expression is long enough to reach it, but a legacy filter may
/// be.
pub(crate) const CONDITION_OPERANDS_MAX: usize = 8_192;
/// Torc's own limit on the entries of `AttributesToGet` or `AttributeUpdates`, which bounds the leader's time. No
/// expression has room for so many.
pub(crate) const LEGACY_ATTRIBUTES_MAX: usize = 8_192;
/// Torc's own limit, which bounds the size of a job. It counts the attribute names that `#name` placeholders stand for,
/// from each one's second use on.
pub(crate) const REPEATED_NAME_BYTES_MAX: usize = 256 << 10;
pub(crate) const PARTITION_KEY_BYTES_MAX: usize = 2_048;
pub(crate) const SORT_KEY_BYTES_MAX: usize = 1_024;
pub(crate) const TABLE_NAME_BYTES_MAX: usize = 255;
/// A page ends with the item that brings the items read to this size.
pub(crate) const PAGE_BYTES_MAX: usize = 1 << 20;
/// Torc's own limit on the work of a page or a BatchGetItem, in units of about a microsecond. It is well below the 250
/// ms after which a node answers a read from its own records, and enough for a full page of items of 100 bytes with a
/// filter.
pub(crate) const PAGE_WORK_MAX: usize = 100_000;
/// Torc's own limit on the work that one request does on items, in the same units. Without it, a long job would be
/// stopped for its running time, with an error that SDKs retry.
pub(crate) const JOB_WORK_MAX: usize = 1_000_000;
/// Torc's own limit on the scans of the store for one page, which bounds the leader's time. Each scan skips at most a
/// few thousand deleted records.
pub(crate) const PAGE_SCANS_MAX: usize = 256;
/// The keys and ranges of keys that one SELECT reads.
pub(crate) const STATEMENT_READS_MAX: usize = 50;
/// Torc's own limit on the branches of a WHERE clause in disjunctive normal form, which bounds the leader's time. It is
/// above the number of operands that an IN may have.
pub(crate) const STATEMENT_BRANCHES_MAX: usize = 128;
/// Torc's own limit on how deeply a statement nests brackets, calls and operators, which bounds the parser's stack.
pub(crate) const STATEMENT_NESTING_MAX: usize = 200;
/// The name of a key attribute, a projected attribute or the TTL attribute.
pub(crate) const KEY_NAME_CHARS_MAX: usize = 255;
/// The attributes in a global index's partition key, and likewise in its sort key. Together they must keep the size
/// limit of a single key, so that an entry's name fits the store.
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
/// The total size of the items in the reply to a BatchGetItem.
pub(crate) const BATCH_READ_BYTES_MAX: usize = 16 << 20;
pub(crate) const BATCH_WRITES_MAX: usize = 25;
pub(crate) const TRANSACTION_ITEMS_MAX: usize = 100;
/// The total size of the values in a transaction's request, and of the items that a transaction reads.
pub(crate) const TRANSACTION_BYTES_MAX: usize = 4 << 20;
/// The part of a job's byte limits that a batch reserves for everything but items and their index entries: keys, counts
/// and expiry records.
pub(crate) const JOB_MARGIN_BYTES: usize = 1 << 20;
