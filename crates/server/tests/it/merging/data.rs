//! Counters and sets over HTTP, and in exports and backups.
