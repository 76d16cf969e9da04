#!/bin/sh
# Stands in for systemctl on a host without systemd: runs the unit's ExecStart as its User and Group.
# The unit's other settings, its sandbox among them, are not applied.
set -eu

service=${2:-torc}
case "$service" in
*@*) instance=${service#*@} unit=torc@.service ;;
*) instance='' unit=torc.service ;;
esac
pid_file=/run/$service.pid

setting() {
    sed -n "s/%i/$instance/g; s/^$1=//p" "/etc/systemd/system/$unit"
}

runs() {
    [ -e "$pid_file" ] && kill -0 "$(cat "$pid_file")" 2>/dev/null
}

end_by() {
    kill -s "$1" "$(cat "$pid_file")"
    while runs; do sleep 0.1; done
    rm "$pid_file"
}

case "$1" in
daemon-reload | enable) ;;
is-active)
    if runs; then echo active; else echo inactive && exit 3; fi
    ;;
start)
    if runs; then exit 0; fi
    # `torc setup` has no flag for the cluster's name.
    TORC_CLUSTER=$(cat /run/shared/cluster-name)
    export TORC_CLUSTER
    setsid setpriv --reuid "$(setting User)" --regid "$(setting Group)" --init-groups \
        sh -c "exec $(setting ExecStart)" </dev/null >>"/run/shared/$(hostname)${instance:+-$instance}.log" 2>&1 &
    echo $! >"$pid_file"
    ;;
stop) end_by TERM ;;
kill)
    [ "${3:-}" = --signal=KILL ]
    end_by KILL
    ;;
*)
    echo "this stand-in for systemctl can't $1" >&2
    exit 1
    ;;
esac
