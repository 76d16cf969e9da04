// The types of the API's documents, as far as the console reads them. Only the type checker loads this file.

/**
 * @typedef {object} Member
 * @property {string} name
 * @property {string} host
 * @property {number} base_port
 * @property {string} dc
 * @property {string} rack
 * @property {string} [machine]
 * @property {string} liveness
 * @property {string} state
 * @property {boolean} voter
 * @property {number | null} bytes
 * @property {number | null} busy_percent
 * @property {number | null} disk_percent
 * @property {number} holds
 * @property {number} to_take
 * @property {number} to_give
 * @property {number} to_clear
 * @property {number} bytes_per_second
 * @property {number | null} eta_seconds
 */

/**
 * @typedef {object} Group
 * @property {string} bucket
 * @property {string} [slots]
 * @property {number} [bytes]
 * @property {string} state
 * @property {string} message
 * @property {string | null} leader
 * @property {string[]} voters
 * @property {string[]} missing
 */

/**
 * @typedef {object} Cluster
 * @property {string} cluster
 * @property {number} ring_epoch
 * @property {number} partitions
 * @property {string} state
 * @property {string | null} leader
 * @property {Record<string, string>} databases
 * @property {Group[]} groups
 * @property {{message: string, advice: string}[]} blocked
 * @property {Member[]} nodes
 * @property {{state: string, release_in_force: string}} [upgrade]
 */

/** @typedef {{node: string, up: boolean, reachable: boolean, read_p95_us: number, bytes: number}} Peer */

/**
 * @typedef {object} Status
 * @property {string} name
 * @property {{pending: number, delivered: number, homes: {home: string, records: number}[]}} hints
 * @property {number} dirty_ranges
 * @property {{dc: string, behind_ms: number}[]} [data_centres]
 * @property {{exchanges: number, keys_repaired: number, bytes: number}} anti_entropy
 * @property {{running: boolean, share_done: number, ended_at: string | null, mended: number}} scrub
 * @property {{waiting: number, reaped: number}} reaping
 * @property {{has_majority: boolean}} group
 * @property {Group[]} groups
 * @property {{bucket: string, share_done: number}[]} transfers
 * @property {{running: number, waiting: number, shed: number, connections: number, peers: Peer[]}} queues
 * @property {{bytes: number, free_bytes: number | null, cache: {hits: number, misses: number}}} store
 * @property {{skew_ms: number}} clock
 * @property {{bucket: string, key: string, requests: number}[]} hot_keys
 * @property {string[]} warnings
 * @property {Finding[]} findings
 */

/**
 * @typedef {object} Finding
 * @property {string} name
 * @property {string} severity
 * @property {string} cause
 * @property {string} remedy
 * @property {string} manual
 * @property {Record<string, string>} [subject]
 */

/** @typedef {{at: number, requests: number, failed: number, unknown: number, latency: number[]}} Sample */
/** @typedef {{version: string, uptime_seconds: number, latency_bounds_us: number[], samples: Sample[]}} Stats */

/**
 * @typedef {object} SlowRequest
 * @property {string} at
 * @property {number} took_ms
 * @property {string} operation
 * @property {string | null} [command]
 * @property {string | null} outcome
 * @property {string | null} bucket
 * @property {string | null} key
 * @property {string} client
 */

/** @typedef {{slow_ms: number, requests: SlowRequest[]}} Slow */

/**
 * @typedef {object} Account
 * @property {string} name
 * @property {number | null} keys
 * @property {number | null} bytes
 * @property {number} requests_per_second
 * @property {number} errors_per_second
 * @property {number} seconds_per_second
 * @property {number} bytes_in_flight
 */

/** @typedef {{user: string, client?: string, requests_per_second: number}} Caller */
/** @typedef {{buckets: Account[], clients: Caller[], silent?: string[]}} Accounts */

/**
 * @typedef {object} Bucket
 * @property {string} name
 * @property {string} mode
 * @property {number} n
 * @property {number} n_wanted
 * @property {string} r
 * @property {string} w
 * @property {boolean} [strict]
 * @property {string} conflict
 * @property {string} durability
 * @property {string} storage
 * @property {number | null} ttl
 * @property {string} [ttl_for]
 * @property {number} [history]
 * @property {number} value_bytes_max
 * @property {string} [api]
 * @property {number} [groups]
 * @property {string} [pipeline_order]
 * @property {boolean} [read_only]
 * @property {string | Record<string, number>} placement
 * @property {number} [items]
 * @property {number} [bytes]
 */

/** @typedef {{buckets: Bucket[], pool?: Bucket, tables?: Bucket[], tables_error?: string}} Buckets */
/** @typedef {{stage: string, gives: string | null, takes: string | null}} Move */
/** @typedef {{partition: number, homes: string[], moves?: Move[]}} Partition */
/** @typedef {{partitions: Partition[]}} Partitions */
/** @typedef {Partition & {fallbacks: string[]}} Preference */

/**
 * @typedef {object} Sibling
 * @property {string} value In base64.
 * @property {string} content_type
 * @property {string | null} dot
 * @property {string | null} written_at
 * @property {string} [expires_at]
 */

/** @typedef {{context: string | null, revision?: string, siblings: Sibling[], tombstones: number}} Found */
/** @typedef {{holds: string, value?: string | null, value_bytes?: number, dot: string}} Version */

/**
 * @typedef {object} Share
 * @property {string | null} node Null for a fold.
 * @property {{at: string, count: number}} began
 * @property {number} steps
 * @property {string} sum
 * @property {boolean} fold
 * @property {boolean} expired
 */

/** @typedef {{total: string | null, start: string | null, shares: Share[]}} Counter */

/**
 * What a replica stores for a key. A record of a last-writer-wins bucket is its own only version.
 * @typedef {Version & {checksum: string, siblings?: Version[], written_at?: string, counter?: Counter,
 *   context: {vector?: {actor: string, counter: number}[], dots?: string[]}}} StoredRecord
 */

/** @typedef {{node: string, state: string, record: StoredRecord | null}} Holding */
/** @typedef {{homes: Holding[], merged: StoredRecord | null}} Inspected */
/** @typedef {{name: string, dc: string, state: string, cut: boolean, apart: boolean, slow: boolean}} LabNode */
/** @typedef {{nodes: LabNode[], load: boolean}} Lab */

export {};

/**
 * @typedef {object} BackupJob
 * @property {number} number
 * @property {string} kind
 * @property {string} backup
 * @property {string} state
 * @property {string | null} error
 * @property {string} began_at
 * @property {number} seconds
 * @property {number} records
 * @property {number} bytes
 * @property {number | null} records_per_second
 * @property {number | null} share_done
 * @property {number | null} seconds_left
 * @property {string[]} nodes
 */

/**
 * @typedef {object} BackupStatus
 * @property {string | null} target
 * @property {boolean} encrypted
 * @property {number} every_hours
 * @property {number} keep_days
 * @property {string | null} last_good
 * @property {string | null} last_good_at
 * @property {BackupJob[]} jobs
 */

/**
 * @typedef {object} Backup
 * @property {string} id
 * @property {string} cluster_id
 * @property {boolean} own
 * @property {boolean} verified
 * @property {{base: string | null, bytes: number, buckets: string[], missing: Record<string, string>,
 *   partial?: string[]} | null} content
 * @property {string | null} error
 */
