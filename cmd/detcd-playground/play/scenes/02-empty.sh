# title: Empty cluster
# group: free
given never "(call|watch)( checked)? (alice|bob|carol|operator)"
end "You are the only client. Open the console and run: put greeting hello"
