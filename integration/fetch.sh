#!/usr/bin/env bash
# Fetches the Redis or Valkey of another Debian release, and prints the path of a redis-server that runs on this machine:
#
#   REDLOCK_TEST_PROVIDER=processes REDLOCK_REDIS_SERVER=$(./fetch.sh trixie valkey-server) go test ./suites/scripts
#
# What was fetched stays in bin/; delete it there to get a newer one. unpack.sh says what is needed, and what the exit code 3 means.
set -euo pipefail
cd "$(dirname "$0")/.."
suite=$1 package=$2
to=$PWD/bin/$suite-$package
if [ -x "$to/redis-server" ]; then
    echo "$to/redis-server"
    exit 0
fi

# 1. Download the package and all that it depends on.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$work"/packed/{bin,lib}
integration/unpack.sh "$work/all" "$suite" "$package"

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
