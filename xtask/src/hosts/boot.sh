#!/bin/sh
# The first process of a host, in namespaces of its own: boot.sh NAME SHARED_FOLDER TORC.
# Whatever `torc setup` reads or changes is covered by an empty file system, so the machine stays as it is.
set -eu

if [ $$ != 1 ]; then
    echo "this is for \`cargo xtask hosts\`: outside of its namespaces it would hide the machine's /etc" >&2
    exit 1
fi

fresh() {
    mount -n -t tmpfs -o mode=755 tmpfs "$1"
}

hostname "$1"
ip link set lo up

fresh /run
mkdir -p /run/shared /run/systemd/system "$2/$1"
mount -n --bind "$2" /run/shared
cp "$3" /run/torc

mount -n --bind "/run/shared/$1" /var/lib
fresh /var/log
if [ -d /usr/lib/systemd/system ]; then fresh /usr/lib/systemd/system; fi

fresh /usr/local/bin
install -m 755 /run/torc /usr/local/bin/torc
install -m 755 /run/shared/systemctl.sh /usr/local/bin/systemctl
rm /run/torc

fresh /etc
echo 'root:x:0:0::/root:/bin/sh' >/etc/passwd
echo 'root:x:0:' >/etc/group

echo booted
# The shell reaps orphans while it waits. When its input ends, the kernel ends all processes of the host.
cat >/dev/null
exit 0
