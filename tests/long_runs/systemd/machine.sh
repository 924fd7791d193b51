#!/bin/bash
# Runs one machine with systemd-nspawn, on a host that need not run systemd. See machines.py.
#
#   machine.sh boot GROUP NAME LAYERS MEDIA FIRST_UID   run it until it powers off
#   machine.sh enter GROUP COMMAND...                   run a command on it as root
#
# GROUP is the machine's control group. `boot` needs a mount namespace of its own. It keeps the
# machine's changes to LAYERS in ./disk, and connects the machine to the bridge br0.
set -euo pipefail
self=$(realpath "$0")
verb=$1 group=$2
shift 2

boot() {
  local name=$1 layers=$2 media=$3 first_uid=$4
  local rebooting=133  # The status of systemd-nspawn after `systemctl reboot`.
  local status=$rebooting
  mkdir -p root work "$group/supervisor"
  echo $$ > "$group/supervisor/cgroup.procs"
  mount -t overlay overlay -o "lowerdir=$layers,upperdir=disk,workdir=work" root
  while [ $status = $rebooting ]; do
    # The previous boot leaves its control groups, and its interface can outlast it for a moment.
    [ ! -d "$group/payload" ] || find "$group/payload" -depth -type d -delete
    ip link delete "vb-$name" 2> /dev/null || true
    status=0
    (
      echo $BASHPID > "$group/cgroup.procs"
      exec unshare --mount --cgroup --pid --fork --mount-proc "$self" spawn "$group" \
        --directory=root --machine="$name" --network-bridge=br0 --bind-ro="$media:/media" \
        --private-users="$first_uid:65536" --private-users-ownership=off
    ) || status=$?
  done
  return $status
}

# systemd-nspawn must see neither the host's systemd nor the host's other control groups.
spawn() {
  mount -t tmpfs tmpfs /run
  mount -t sysfs sysfs /sys
  mount -t cgroup2 cgroup2 /sys/fs/cgroup
  exec systemd-nspawn --boot --quiet --register=no --keep-unit --link-journal=no \
    --resolv-conf=off --timezone=off --console=read-only "$@"
}

enter() {
  local init
  init=$(sort -n "$group/payload/init.scope/cgroup.procs" | sed -n 1p)
  # A shutdown briefly stops every process of the machine. If nsenter were the command's parent, it
  # would then stop itself for good, and the machine would wait forever for it to reap the command.
  exec nsenter --target "$init" --all --root --wdns=/root --no-fork /bin/sh -c '"$@"; exit' sh \
    env -i HOME=/root LANG=C.UTF-8 PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin "$@"
}

"$verb" "$@"
