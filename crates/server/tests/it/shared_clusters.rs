//! The groups of checks that share a cluster, because starting three nodes costs more than most of these checks do.
//!
//! Each check is in the file of its subject, and depends on no other. None stops a node, sets a fault or changes a
//! setting.

use crate::harness::{Check, Cluster};
use crate::{commands, curl, hostile, limits, retries};

/// These only read or are refused, so each finds the cluster as it was founded.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn checks_that_change_nothing_pass() {
    Cluster::of_three().run_checks([
        Check::new(commands::an_export_of_nothing_says_what_can_be_exported),
        Check::new(commands::bucket_cluster_and_status_say_what_is_there),
        Check::new(curl::the_cluster_its_buckets_and_each_node_tell_about_themselves),
        Check::new(hostile::a_cursor_that_no_page_gave_is_refused_and_the_node_lives),
        Check::new(hostile::a_wrong_command_is_answered_and_the_connection_goes_on_but_a_protocol_error_ends_it),
        Check::new(limits::a_client_that_sends_on_after_a_refusal_still_gets_the_answer),
    ]);
}

/// A check that lists or counts keys makes a bucket for them.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn checks_that_write_only_their_own_keys_pass() {
    Cluster::of_three().run_checks([
        Check::new(commands::put_get_delete_and_list_do_what_a_person_expects),
        Check::new(commands::output_that_a_full_disk_loses_is_a_failure_and_a_closed_pipe_is_none),
        Check::new(commands::a_name_that_is_listed_can_be_read),
        Check::new(commands::siblings_are_shown_and_a_put_merges_them),
        Check::new(commands::a_retry_with_a_request_id_says_what_it_replaces_and_is_applied_once),
        Check::new(commands::a_listing_takes_a_quorum),
        Check::new(commands::long_work_answers_in_json),
        Check::new(curl::one_key_is_written_read_and_deleted),
        Check::new(curl::lists_batches_and_inspection_show_what_is_there),
        Check::new(curl::a_bucket_is_made),
        Check::new(limits::values_from_nothing_to_the_limit_are_kept_and_one_byte_more_is_refused_by_name),
        Check::new(limits::keys_up_to_their_limits_are_kept_and_one_byte_more_is_refused_by_name),
        Check::new(retries::an_id_stands_for_one_value_of_one_key),
    ]);
}
