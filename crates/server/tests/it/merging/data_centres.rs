//! Counting in two data centres.
