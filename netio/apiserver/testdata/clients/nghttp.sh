# gRPC by hand, with priorities, padding and several requests at a time. TestRecordedClients runs it.
folder=$(mktemp -d)
printf '\0\0\0\0\7\n\5hello' >"$folder/hello"
printf '\0\0\0\0\6\n\4wait' >"$folder/wait"
grpc="-H content-type:application/grpc -H te:trailers -H :method:POST"
nghttp --no-dep --padding=9 -v $grpc -H 'x: 1' -d "$folder/hello" "http://$1/test.Script/Ask" "http://$1/test.Script/Tell" "http://$1/test.Script/None"
nghttp -v $grpc -H 'grpc-timeout: 200m' -d "$folder/wait" "http://$1/test.Script/Ask"
nghttp -v --window-bits=4 $grpc -d "$folder/hello" "http://$1/test.Script/Tell"
rm -r "$folder"
