#!/usr/bin/env bash
# Builds the image that the argument names: Debian 12 with systemd and redis-server. It needs root
# and debootstrap, and pulls no image. The mirror is this machine's own, or DEBIAN_MIRROR.
set -euo pipefail

mirror=${DEBIAN_MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' | grep -m 1 '/debian/$' || true)}
root=$(mktemp -d)
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"
debootstrap --variant=minbase --include=systemd,procps,redis-server bookworm "$root" ${mirror:+"$mirror"}
rm "$root"/var/cache/apt/archives/*.deb
tar -C "$root" --one-file-system -c . | docker import \
    --change 'ENV container=docker' \
    --change 'CMD ["/lib/systemd/systemd"]' \
    - "$1"
