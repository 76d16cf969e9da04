# shellcheck shell=bash
# The start of each scenario's script: what plan.toml prepares and rewrites lines with.

ip link set lo up || exit
# A node that is installed on this machine must stay out of reach.
for folder in /etc/torc /var/lib/torc; do
    if [ -d $folder ]; then mount -t tmpfs none $folder || exit; fi
done
export TORC_ADDR=127.0.0.1:7012 TORC_PARTITIONS=16 TORC_SECRET=the-same-for-nodes-that-join-by-hand
set -o pipefail

eventually() {
    for _ in $(seq 600); do
        "$@" > /dev/null && return
        sleep 0.2
    done
    return 1
}

has_said_or_ended() {
    grep -Eqs "$1" said.out said.err || ! kill -0 "$started" 2> /dev/null
}

# start PATTERN COMMAND…: starts a command, and prints what it has said once that matches.
start() {
    rm -f said.out said.err
    "${@:2}" > said.out 2> said.err &
    started=$!
    eventually has_said_or_ended "$1"
    cat said.out
    cat said.err >&2
    grep -Eq "$1" said.out said.err
}

# The same, and then Ctrl-C, which a background command would otherwise ignore.
interrupt_at() {
    start "$1" env --default-signal=INT "${@:2}" || return 99
    kill -INT "$started"
    wait "$started"
}

stop_cluster() {
    for process in $dev $joined; do kill "$process" && wait "$process"; done
    unset dev joined
}

# Replaces the running cluster by a new `torc dev` with these flags. Database 0 is the old manual's default.
cluster() {
    stop_cluster
    [[ " $* " == *" --redis "* ]] || set -- --redis available "$@"
    start '^ready$' torc dev "$@" && dev=$started
}

secured_cluster() {
    cluster --secure --dir secured "$@" && cp secured/ca.pem . && KEY=$(cat secured/key) &&
        export KEY TORC_PROFILE=$PWD/secured/profile.toml
}

# A cluster that began without a token and has one now, so that only `torc cluster secure` is left to do.
cluster_to_secure() {
    stop_cluster && rm -rf open && cluster --dir open && torc token new token --if-missing &&
        TORC_TOKEN_FILE=$PWD/token TORC_ALLOW=anonymous,plain_clients cluster --dir open &&
        export TORC_ADDR=unix:open/n1/admin.sock && torc cluster wait
}

cluster_with_backups() {
    mkdir backups && TORC_BACKUP_TO=$PWD/backups cluster "$@"
}

# Keeps a moment after the first backup in $moment.
back_up() {
    torc backup now && sleep 1 && moment=$(date -u +%Y-%m-%dT%H:%M:%SZ) && export moment && sleep 1
}

# `torc setup` below a folder, in place of the machine's root.
setup() {
    mkdir -p "machine$((++machines))"
    torc setup --root "$PWD/machine$machines" --name node "$@"
}

table() {
    curl -fsS "$TORC_ADDR/v1/dynamodb/$1" -d "$2"
}

orders_table() {
    local schema='{"TableName": "Orders", "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}]}'
    eventually table CreateTable "$schema" && echo "{\"Table\": $schema}" > table.json &&
        eventually table PutItem '{"TableName": "Orders", "Item": {"id": {"S": "17"}}}'
}

# A Redis with one key, its dump.rdb and its appendonlydir.
old_redis() {
    start 'Ready to accept' redis-server --bind 127.0.0.1 --appendonly yes --repl-diskless-sync-delay 0 &&
        redis-cli SET cart bread && redis-cli SAVE
}

# join NAME BASE_PORT FLAG…
join() {
    start 'is ready' torc serve --name "$1" --dir "$1" --base-port "$2" --join 127.0.0.1:7011 "${@:3}" && joined=$started
}

# kill_node NAME FOLDER
kill_node() {
    kill -9 "$(grep -o '[0-9]*' "$2/lock")" && eventually is_dead "$1"
}

is_dead() {
    torc cluster status 2> /dev/null | grep -E "^ *$1 .* dead"
}
