# title: Cluster with clients
# group: free
work
sleep 1.5
given saw "call checked alice m.: put"
given saw "watch bob" "call checked bob m.: get"
given saw "return ok carol: held"
end "alice writes, bob reads and watches, and carol holds a lock. Select a member to inject a fault."
