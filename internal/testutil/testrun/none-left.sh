#!/bin/sh
# Runs a command, and fails if it leaks a process. Children inherit open files, so any process that
# has the marker file open after the command has exited descends from it, even if it is orphaned.
# PATIENCE is the seconds that a signaled process has to exit.
marker=$(mktemp) || exit 1
"$@" 9>"$marker"
code=$?

holders() {
	if [ -d /proc/self/fd ]; then
		find /proc/[0-9]*/fd -lname "$(readlink -f "$marker")" 2>/dev/null | cut -d / -f 3
	else
		lsof -t "$marker"
	fi
}

for _ in $(seq "${PATIENCE:-10}"); do
	left=$(holders)
	[ -n "$left" ] || break
	sleep 1
done
rm "$marker"
[ -n "$left" ] || exit $code

echo "FAILED: these processes were leaked:"
for pid in $left; do
	ps -o pid= -o args= -p "$pid"
	kill -9 "$pid"
done
exit 1
