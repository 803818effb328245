package main

import "iter"

// maxTxnBytes keeps a transaction below the server's default request limit of 1.5 MiB.
// opOverheadBytes bounds an operation's size without keys and values.
const (
	maxTxnBytes     = 1 << 20
	opOverheadBytes = 100
)

// txnBatches splits writes into transactions of at most maxOps writes and maxTxnBytes, in order.
// size returns the bytes of a write's keys and values. An oversized write gets its own transaction.
func txnBatches[W any](writes []W, maxOps int, size func(W) int) iter.Seq[[]W] {
	return func(yield func([]W) bool) {
		first, total := 0, 0
		for i, w := range writes {
			bytes := size(w) + opOverheadBytes
			if i > first && (i-first >= maxOps || total+bytes > maxTxnBytes) {
				if !yield(writes[first:i]) {
					return
				}
				first = i
				total = 0
			}
			total += bytes
		}
		if first < len(writes) {
			yield(writes[first:])
		}
	}
}
