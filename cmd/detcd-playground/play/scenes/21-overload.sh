# title: Overload lockout (OpenAI, 2024)
# group: outage
# protection: administrative requests have priority, and other clients are served round-robin
# without: 470 471
export ETCDCTL_ENDPOINTS=$L
as operator put agent/enabled true
recall "In December 2024, a new telemetry service overloaded OpenAI's Kubernetes API servers. Engineers needed the same servers to remove it, and were locked out for hours."
given fault flood $L
sleep 0.6
given [ $(of $L Waiting) -ge 200 ]
say "Here, an agent floods $L, and hundreds of its writes are queued. The operator needs to run a compaction and disable the agent."
begun=$(now)
if as operator compact 2; then
  given as operator put agent/enabled false
  given [ $(of $L Waiting) -ge 200 ]
  say "Both requests completed in $(($(now) - begun)) ms. Administrative requests have priority, and each client has its own queue."
  given mend
  sleep 7
  given [ $(of $L Waiting) = 0 ]
  end "The agent is disabled, and its queue has drained."
else
  given saw "return (refused|unknown) operator: .*(too many requests|deadline exceeded)"
  say "The compaction fails, because it shares one queue with the agent's writes."
  as operator put agent/enabled false
  given saw "return (refused|unknown) operator"
  sleep 0.2
  given saw "apply $L"
  end "Disabling the agent also fails. The cluster is still applying writes, but the operator is locked out."
fi
