#!/usr/bin/env bash
# Build two Debian trees in the directory $1, unless it already has them. `base` replaces the Python base
# image, and `server` is a host with systemd and Docker. Run this script in private mount and PID namespaces.
# $2 is the directory of a relocatable Python 3.14, such as uv's, because Debian 12 has none.
set -euo pipefail
python=$(realpath "$2")
cd "$1"
umask 022

add() {
  mount -t proc proc "$1/proc"
  DEBIAN_FRONTEND=noninteractive chroot "$1" apt-get install --yes --no-install-recommends "${@:2}"
  chroot "$1" apt-get clean
  umount "$1/proc"
}

if [ ! -d base ]; then
  rm -rf --one-file-system partial server
  debootstrap --variant=minbase --include=ca-certificates,netbase,tzdata bookworm partial ${DEBIAN_MIRROR:-}
  printf '#!/bin/sh\nexit 101\n' | install /dev/stdin partial/usr/sbin/policy-rc.d # packages start no services
  add partial python3 python3-venv
  cp -a "$python" partial/opt/python
  # A virtual environment that is created through a symbolic link cannot find a moved standard library.
  printf '#!/bin/sh\nexec /opt/python/bin/python3.14 "$@"\n' | install /dev/stdin partial/usr/bin/python3.14
  mv partial base
fi
if [ ! -d server ]; then
  rm -rf --one-file-system partial
  cp -a base partial
  add partial systemd systemd-sysv dbus sudo make git procps docker.io iptables libengine-gost-openssl
  systemctl --root=partial disable docker docker.socket containerd
  mv partial server
fi
