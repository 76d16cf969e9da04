#!/bin/sh
# Stands in for systemctl on a host without systemd: runs the unit's ExecStart as its User and Group.
# The unit's other settings, its sandbox among them, are not applied.
set -eu

setting() {
    sed -n "s/^$1=//p" /etc/systemd/system/torc.service
}

case "$1" in
daemon-reload | enable) ;;
start)
    # `torc setup` has no flag for the cluster's name.
    TORC_CLUSTER=$(cat /run/shared/cluster-name)
    export TORC_CLUSTER
    setsid setpriv --reuid "$(setting User)" --regid "$(setting Group)" --init-groups \
        sh -c "exec $(setting ExecStart)" </dev/null >>"/run/shared/$(hostname).log" 2>&1 &
    echo $! >/run/torc.pid
    ;;
stop)
    pid=$(cat /run/torc.pid)
    kill "$pid"
    while kill -0 "$pid" 2>/dev/null; do sleep 0.1; done
    ;;
*)
    echo "this stand-in for systemctl can't $1" >&2
    exit 1
    ;;
esac
