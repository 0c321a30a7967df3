#!/usr/bin/env bash
# Runs what can differ between versions on the servers of several Debian releases, one server after the other: the scripts, topologies and
# failovers, and the tests of ACLs, TLS and error replies. It writes the table in docs/setup.md.
# With SHORT=1 it runs a few tests on the oldest Redis and the newest Valkey, and writes nothing.
# ./runner says which failures get a second try.
#
# A server that cannot be fetched is reported as not tested. That fails the full run, and a short one that has tested no server at all.
# Debian 11 is past its end of life, so it is only skipped if the mirror answers that it is gone.
set -euo pipefail
cd "$(dirname "$0")"
servers=("bullseye redis-server" "bookworm redis-server" "trixie redis-server" "trixie valkey-server" "forky valkey-server")
mode='-alone 1' # the presets come first, and keep two cores busy
[ -z "${SHORT:-}" ] || servers=("${servers[0]}" "${servers[-1]}") mode=-short

bin=$(mktemp -d)
trap 'rm -rf "$bin"' EXIT
for server in "${servers[@]}"; do ./fetch.sh $server >"$bin/$server" || echo $? >"$bin/$server.exit" & done
go build -o "$bin/" ./runner
go test -vet=off -ldflags=-w -c -o "$bin/" ./suites/{locking,operations,scripts,topologies,presets} ./servers
wait

# selections SERVER prints the runner's arguments. In the short run each test has its own, so that one that was renamed is missed.
selections() {
	local waking='suites/locking:^TestWaitingEndsWithTheReleaseElsewhere$'
	if [ -z "${SHORT:-}" ]; then
		echo 'suites/presets:Failover|OldMaster|Cluster' suites/{scripts,topologies} "$waking" \
			'servers:AfterAnAbandonedMigration$' \
			"suites/operations:^($(sed -nE 's/^func (Test[[:alnum:]]+).*/\1/p' suites/operations/{acl,login,server_errors}_test.go | paste -sd '|' -))\$"
		return
	fi
	if [[ $1 = *valkey* ]]; then
		echo 'suites/presets:^TestAnOldMasterThatWakesMakesNoSecondOwner$'
		printf 'suites/topologies:^Test%s$\n' ReplicasAndTheirSettingsAreChecked EveryCallWorksWithTLSAndTheLeastPermissions
	else
		echo 'suites/topologies:^TestAClusterIsRefusedBeforeRedis7$'
	fi
	printf 'suites/scripts:^Test%s$\n' Transcripts BulkCallsDoWhatTheirLongFormsDo ScriptLeavesForeignValuesWhateverTheyLookLike
	echo 'suites/operations:^TestAUserWithTheLeastRightsCanDoEverything$' "$waking"
}

# tests PATTERN lists the tests that have such a line in the runner's results.
tests() { awk -F'\t' "/$1/ { print \$2 }" "$bin/results" | sort -u; }

table='| server | Debian | tests passed | what differs, or was not tested |\n|---|---|---|---|\n'
differs='this server differs: '
failed=
tested=0
untested=0
for server in "${servers[@]}"; do
	binary=$(cat "$bin/$server")
	if [[ -z $binary && $server = bullseye* && $(<"$bin/$server.exit") = 3 ]]; then
		echo "${GITHUB_ACTIONS:+::warning title=Skipped::}RESULT: The Redis of Debian 11 was skipped, because its packages are gone."
		table+="| ${server#* } | ${server% *} | none | **skipped:** its packages are gone |\n"
		continue
	elif [ -z "$binary" ]; then
		untested=$((untested + 1))
		table+="| ${server#* } | ${server% *} | none | **not tested:** it could not be fetched |\n"
		continue
	fi

	# 1. Run.
	tested=$((tested + 1))
	version=$("$binary" --version | sed -E 's/ server v=([^ ]*).*/ \1/')
	echo "RESULT: $version:"
	: >"$bin/results"
	failures=
	if ! REDLOCK_TEST_PROVIDER=processes REDLOCK_REDIS_SERVER=$binary \
		"$bin/runner" -bin "$bin" -width 3 -timeout 30m $mode -results "$bin/results" $(selections "$server") |
		sed -uE 's/^RESULT: (.* skipped), /\1\nRESULT: /'; then # the table has the totals, in which a partly skipped test has not passed
		failed=1
		failures=" **fails:** $(tests ^FAIL | xargs)"
	fi

	# 2. What came of it. A test that left something out has not passed.
	differences=$(sed -n "s/.*$differs//p" "$bin/results" | sort -u | paste -sd';' | sed 's/;/; /g')
	all=$(tests "^PASS|^FAIL|$differs" | wc -l)
	table+="| $version | ${server% *} | $((all - $(tests "^FAIL|$differs" | wc -l))) of $all | $differences$failures |\n"
done
printf '\n%b' "$table"

if [ $untested -gt 0 ]; then
	echo "NOT TESTED: $untested of ${#servers[@]} servers could not be fetched"
	if [ -z "${SHORT:-}" ] || [ $tested -eq 0 ]; then exit 1; fi
fi

# 3. The table, between its two marks.
if [ -z "${SHORT:-}" ]; then
	sed -i -e '/^<!-- make compat -->$/,/^<!-- end -->$/{//!d}' -e "/^<!-- make compat -->\$/a\\
${table//\\n/\\
}" ../docs/setup.md
fi
[ -z "$failed" ]
