# The prelude of every scene.

# upon is await without its output.
upon() { await "$@" > /dev/null; }

# id_of prints a member's id.
id_of() { member list | grep " $1," | cut -d , -f 1; }

# work starts some clients that run forever.
work() {
  n=0
  while true; do
    n=$((n + 1))
    CLIENT=alice put --command-timeout=2s visits $n
    sleep 1.3
    CLIENT=bob get --command-timeout=2s visits
    sleep 1.3
  done > /dev/null 2>&1 &
  while true; do CLIENT=bob watch visits; sleep 1; done > /dev/null 2>&1 &
  while true; do CLIENT=carol lock --ttl=30 nightly-job; sleep 5; done > /dev/null 2>&1 &
}

L=$(leader)
sleep 1
