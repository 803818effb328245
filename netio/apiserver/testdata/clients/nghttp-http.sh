# Requests that are no gRPC, at a time, with a small window. TestRecordedClients runs it.
nghttp -v --window-bits=4 --header-table-size=0 -m 3 "http://$1/hello"
nghttp -v --no-dep --trailer 'sum: 1' -d "$0" "http://$1/count"
