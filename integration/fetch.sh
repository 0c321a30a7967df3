#!/usr/bin/env bash
# Fetches the Redis or Valkey of another Debian release, and prints the path of a redis-server that runs on this machine:
#
#   REDLOCK_TEST_PROVIDER=processes REDLOCK_REDIS_SERVER=$(./fetch.sh trixie valkey-server) go test ./suites/scripts
#
# It needs apt, and changes nothing in the system. The mirror is this machine's own, or DEBIAN_MIRROR. What was fetched stays in bin/; delete it
# there to get a newer one. The exit code is 3 if the mirror no longer has that release or its packages.
set -euo pipefail
cd "$(dirname "$0")/.."
suite=$1 package=$2
to=$PWD/bin/$suite-$package
if [ -x "$to/redis-server" ]; then
    echo "$to/redis-server"
    exit 0
fi

# 1. Download the package and all that it depends on, with lists and a state of their own: as if nothing was installed.
mirror=${DEBIAN_MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' | grep -m 1 '/debian/$' || true)}
if [ -z "$mirror" ]; then
    echo "this machine's apt has no Debian mirror: set DEBIAN_MIRROR to the URL of one" >&2
    exit 1
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$work"/{lists,archives}/partial "$work"/{all,packed/bin,packed/lib}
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
if ! { apt-get update -q && apt-get install -qq --download-only "$package"; } >"$work/log" 2>&1; then
    cat "$work/log" >&2
    if grep -qE '  (404|410)  ' "$work/log"; then exit 3; fi
    exit 1
fi
for archive in "$work"/archives/*.deb; do dpkg-deb -x "$archive" "$work/all"; done

# 2. Keep the binary, its libraries and their loader. The binary's name decides what it does.
loader=$(find "$work/all" -path '*/lib/*' -name 'ld-linux*' -print -quit)
libraries=$(find "$work/all" -name '*.so*' -printf '%h\n' | sort -u | paste -sd:)
cp -L "$work/all/usr/bin/$package" "$work/packed/bin/redis-server"
"$loader" --library-path "$libraries" --list "$work/packed/bin/redis-server" | grep -o "$work/all[^ ]*" | sort -u |
    xargs cp -L -t "$work/packed/lib"
cp -L "$loader" "$work/packed/lib"

# 3. The loader of this machine may be too old for these libraries, so they bring their own.
cat >"$work/packed/redis-server" <<END
#!/bin/sh
exec "$to/lib/$(basename "$loader")" --library-path "$to/lib" "$to/bin/redis-server" "\$@"
END
chmod +x "$work/packed/redis-server"
mkdir -p bin
mv "$work/packed" "$to"
echo "$to/redis-server"
