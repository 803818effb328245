# title: A backup
given as alice put orders/1 tea
given as operator snapshot save --endpoints=$L backup.db
say "alice has written an order, and the operator has taken a backup."
as operator detcdutl snapshot status backup.db -w table
given as alice put orders/2 cake
say "The backup is the state after one entry of the log. alice's second order has come after it."
for m in m0 m1 m2; do given fault wipe $m; done
say "All three disks are lost. Replication can't help with that."
for m in m0 m1 m2; do given as operator detcdutl snapshot restore backup.db --name $m; done
for m in m0 m1 m2; do given boot $m; done
say "Each member gets the same backup. Together they are a new cluster, which has yet to elect a leader."
leader > /dev/null
given [ "$(as alice get --prefix --print-value-only orders/)" = tea ]
end "alice finds only \"tea\". What was written after the backup is lost, so take backups often."
