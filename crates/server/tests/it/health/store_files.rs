//! Files that are deleted from the data directory of a running node.
