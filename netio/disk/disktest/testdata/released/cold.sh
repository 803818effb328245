#!/usr/bin/env bash
# Makes NAME.tar.gz, the data directory of a member of format version 8 that was killed, and
# NAME.answers.gz, what that member answered just before. See make.sh.
#
#     cold.sh NAME PROGRAMS [HOST]     PROGRAMS has detcd and detcdctl of that build
#
# The builds 8f1f8e2 and, with RETAIN=1 for a timeline, 9bb790f (format version 12), 9e61b694 and
# 126c0001 (13), and versions 0.3.0 and 0.4.0 (14) made the files here. It takes curl and jq.
#
# With BUCKETS=1 (and age-keygen) NAME.tar.gz has two buckets in place of the directory, as made of
# 34389aa, 9bb790f, 9e61b694, 126c0001, 0.3.0 and 0.4.0. "plain" begins with an empty base, and has
# all in its log. "secret" begins with a base of the second start, and key.txt opens it. From format
# 14 on, "plain" has a gap for that start, and then another base.
#
# The snapshot names values in files: large ones, older versions as differences, and small ones that
# have aged or left a crowded memory. Entries of the log after it depend on such values.
# An answer is a line of JSON: who asked, the path, the request and the response.
set -euo pipefail
name=$1 programs=$(realpath "$2") host=${3:-127.0.0.1} here=$(realpath "$(dirname "$0")")
work=$(mktemp -d)
trap 'kill -9 $member 2>/dev/null || true; rm -r "$work"' EXIT
cd "$work"
client=http://$host:32917 peer=http://$host:32918

ctl() { "$programs/detcdctl" --endpoints "$client" "$@" >/dev/null; }
start() {
	"$programs/detcd" --data-dir data --memory-budget-bytes 131072 --bcrypt-cost 4 "$@" \
		${RETAIN:+--retain-log 1h} \
		--listen-client-urls "$client" --advertise-client-urls "$client" --listen-peer-urls "$peer" \
		--initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" 2>>log &
	member=$!
	until curl -sf "$client/health" >/dev/null; do kill -0 $member; sleep 0.2; done
}
crash() { kill -9 $member; wait $member 2>/dev/null || member=; }

plain=() secret=()
if [ -n "${BUCKETS:-}" ]; then
	mkdir -p packed/secret # a cluster that has backups creates no further directory
	age-keygen -o packed/key.txt
	plain=(--backup-to "file://$work/packed/plain")
	secret=(--backup-to "file://$work/packed/secret")
	secret+=(--backup-recipient "$(age-keygen -y packed/key.txt)")
fi
await_shipping() { [ -z "${BUCKETS:-}" ] || sleep 15; }

# call PATH REQUEST calls as the user who has logged in last. REQUEST is a program of jq.
user='' token=''
words='
	def b: @base64;
	def object($n; $v): "version \($v)\n" + ([range(150) | "line \(.) of object \($n)\n"] | add);
	def put($k; $v): {key: ($k | b), value: ($v | b)};
	def prefix($p): {key: ($p + "/" | b), range_end: ($p + "0" | b)};
	def puts(f): {success: [f | {request_put: .}]};
'
call() {
	jq -cn "$words $2" >request
	curl -s ${token:+-H "Authorization: $token"} --data-binary @request "$client/v3/$1" >response
}
must() { call "$@"; jq -e .header response >/dev/null || { cat response; exit 1; }; }
login() {
	token=''
	must auth/authenticate "{name: \"$1\", password: \"$1's password\"}"
	user=$1 token=$(jq -r .token response)
}
revision() { jq -r .header.revision response; }

start --snapshot-count 10 "${plain[@]}"
sleep 2 # the format version is raised
must kv/put 'put("anonymous"; "before there were users")'
for who in root alice bob; do ctl user add "$who:$who's password"; done
ctl role add writer
ctl role grant-permission writer readwrite --prefix object/
ctl role add reader
ctl role grant-permission reader read object/1
ctl user grant-role root root
ctl user grant-role alice writer
ctl user grant-role bob reader
ctl auth enable
login root
must lease/grant '{ID: 100, TTL: 100000}'
must lease/grant '{ID: 101, TTL: 200000}'
must lease/grant '{ID: 102, TTL: 300000}'
must kv/put 'put("leased/small"; "for some time") + {lease: 100}'
must kv/put 'put("leased/large"; object("leased"; 1)) + {lease: 100}'
must kv/put 'put("leased/revoked"; object("revoked"; 1)) + {lease: 102}'

# Small values that are replaced often: old ones age.
for version in $(seq 20); do
	must kv/txn "puts(range(60) | put(\"aged/\\(.)\"; \"version $version of \\(.) \" + \"a\" * 150))"
	[ "$version" != 3 ] || compacted=$(revision)
done
# The memory is crowded, so most of these leave it, too.
must kv/txn 'puts(range(20) | put("crowded/\(.)"; "value \(.) " + "c" * 300))'
# Large values. Each eighth version stays whole, and the others become differences.
for version in $(seq 10); do
	if [ $((version % 2)) = 0 ]; then login alice; else login root; fi
	must kv/txn "puts(range(12) | put(\"object/\\(.)\"; object(.; $version)))"
	sleep 0.3
done
login root
must kv/deleterange '{key: ("object/11" | b)}'
must kv/compaction "{revision: $compacted, physical: true}"
# Values leave the memory only where there are enough of them.
must kv/txn 'puts(range(8) | put("bulk/\(.)"; "value \(.) " + "b" * 40000))'
sleep 7
for i in $(seq 12); do must kv/put "put(\"small\"; \"value $i\")"; done # a snapshot names the values
sleep 1
await_shipping
crash

# No snapshot is taken of what follows.
start "${secret[@]}"
await_shipping
login alice
compare() { # OBJECT RESULT VERSION: the key "object/OBJECT/RESULT/VERSION" says what came of it
	must kv/txn "{compare: [put(\"object/$1\"; object($1; $3)) + {target: \"VALUE\", result: \"$2\"}],
		success: [{request_put: put(\"object/$1/$2/$3\"; \"holds\")}],
		failure: [{request_put: put(\"object/$1/$2/$3\"; \"fails\")}]}"
}
object=0
for result in EQUAL NOT_EQUAL LESS GREATER; do
	for version in 1 10 9; do compare $object $result $version; done # below, equal, above
	object=$((object + 1))
done
must kv/put '{key: ("object/4" | b), ignore_value: true}'
must kv/put 'put("object/5"; object(5; 11)) + {prev_kv: true}'
must kv/deleterange '{key: ("object/6" | b), prev_kv: true}'
login root
must kv/txn '{compare: [prefix("crowded") + {target: "VALUE", result: "GREATER", value: ("value" | b)}],
	success: [{request_put: {key: ("crowded/19" | b), ignore_value: true, lease: 101}}]}'
must lease/revoke '{ID: 102}'
head=$(revision)

ask() {
	call "$@"
	jq -cn --arg user "$user" --arg path "$1" --slurpfile request request --slurpfile response response \
		'{$user, $path, request: $request[0], response: $response[0]}' >>answers
}
all='key: "AA==", range_end: "AA=="'
for at in $((compacted - 1)) "$compacted" $((compacted + 9)) $((compacted + 23)) $((head - 17)) "$head"; do
	ask kv/range "{$all, revision: $at}"
	ask maintenance/hashkv "{revision: $at}"
done
call kv/range "{$all, keys_only: true}"
for key in $(jq -r '.kvs[].key' response) $(printf object/6 | base64) $(printf object/11 | base64) \
	$(printf leased/revoked | base64); do
	ask detcd/history "{key: \"$key\", limit: 100}"
done
ask lease/leases '{}'
for id in 100 101 102; do ask lease/timetolive "{ID: $id, keys: true}"; done
ask auth/status '{}'
ask auth/user/list '{}'
ask auth/role/list '{}'
for who in root alice bob; do ask auth/user/get "{name: \"$who\"}"; done
for role in writer reader; do ask auth/role/get "{role: \"$role\"}"; done
for who in alice bob; do
	login $who
	for key in object/1 object/2 small; do ask kv/range "{key: (\"$key\" | b)}"; done
done
sleep 1
await_shipping
crash

gzip -9n <answers >"$here/$name.answers.gz"
if [ -n "${BUCKETS:-}" ]; then
	start "${plain[@]}" # it catches up
	await_shipping
	crash
	rm -r packed/secret/*/etcd # a megabyte that does not compress
else
	cp -r --sparse=always data packed
fi
tar --create --sparse --owner=0 --group=0 --directory packed . | gzip -9n >"$here/$name.tar.gz"
