# title: Backup and restore
given as alice put orders/1 tea
given as operator snapshot save --endpoints=$L backup.db
say "alice has written an order, and the operator has saved a snapshot."
as operator detcdutl snapshot status backup.db -w table
given as alice put orders/2 cake
say "A snapshot holds the state at one Raft index. alice writes a second order after it."
for m in m0 m1 m2; do given fault wipe $m; done
say "All three disks are lost. Replication does not protect against this."
for m in m0 m1 m2; do given as operator detcdutl snapshot restore backup.db --name $m; done
for m in m0 m1 m2; do given boot $m; done
say "Each member is restored from the same snapshot. They form a new cluster, which must elect a leader."
leader > /dev/null
given [ "$(as alice get --prefix --print-value-only orders/)" = tea ]
end "alice finds only \"tea\". Writes after the snapshot are lost, so back up often or use continuous backup."
