#!/usr/bin/env bash
# Unpacks packages of another Debian release into a directory, with all that they depend on:
#
#   ./unpack.sh DIRECTORY trixie valkey-server
#
# It needs apt, and changes nothing in the system. The mirror is this machine's own, or DEBIAN_MIRROR. The exit code is 3 if the mirror no
# longer has that release or its packages.
set -euo pipefail
to=$1 suite=$2
shift 2

mirror=${DEBIAN_MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' | grep -m 1 '/debian/$' || true)}
if [ -z "$mirror" ]; then
    echo "this machine's apt has no Debian mirror: set DEBIAN_MIRROR to the URL of one" >&2
    exit 1
fi

# apt gets lists and a state of its own, as if nothing was installed.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$work"/{lists,archives}/partial "$to"
touch "$work/status"
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" >"$work/sources.list"
cat >"$work/apt.conf" <<END
Dir::Etc { SourceList "$work/sources.list"; SourceParts "-"; };
Dir::State "$work";
Dir::State::Status "$work/status";
Dir::Cache "$work";
APT { Sandbox::User "root"; Install-Recommends "0"; };
Acquire { Languages "none"; IndexTargets::deb::DEP-11::DefaultEnabled "0"; };
END
export APT_CONFIG=$work/apt.conf
export LC_ALL=C
if ! { apt-get update -q && apt-get install -qq --download-only "$@"; } >"$work/log" 2>&1; then
    cat "$work/log" >&2
    if grep -qE '  (404|410)  ' "$work/log"; then exit 3; fi
    exit 1
fi
for archive in "$work"/archives/*.deb; do dpkg-deb -x "$archive" "$to"; done
