# title: An empty cluster
# group: free
given never "(call|watch)( checked)? (alice|bob|carol|operator)"
end "Nobody uses this cluster but you. Type put greeting hello in the console."
