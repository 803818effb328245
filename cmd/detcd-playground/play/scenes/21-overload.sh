# title: Too overloaded to be mended (OpenAI, 2024)
# group: outage
# protection: what mends a cluster goes first, and all other clients take turns
# without: 470 471
export ETCDCTL_ENDPOINTS=$L
as operator put agent/enabled true
recall "In December 2024 a new telemetry service overloaded OpenAI's Kubernetes API servers. To remove it, engineers needed those very servers, and were locked out for hours."
given fault flood $L
sleep 0.6
given [ $(of $L Waiting) -ge 200 ]
say "The same can happen to a store. An agent floods $L, and hundreds of its writes wait. The operator wants to compact, and to switch it off."
begun=$(now)
if as operator compact 2; then
  given as operator put agent/enabled false
  given [ $(of $L Waiting) -ge 200 ]
  say "Both were done in $(($(now) - begun)) ms. What mends a cluster goes first, and clients take turns: the agent waits only for itself."
  given mend
  sleep 7
  given [ $(of $L Waiting) = 0 ]
  end "The agent is off, and its queue has drained."
else
  given saw "return (refused|unknown) operator: .*(too many requests|deadline exceeded)"
  say "The compaction fails. It had to stand in one line with the flood."
  as operator put agent/enabled false
  given saw "return (refused|unknown) operator"
  given saw "apply $L"
  end "Switching the agent off fails, too. The store is up and does its best, and nobody can get in to mend it."
fi
