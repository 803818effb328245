# gRPC by hand: curl sends the bytes of a message, and shows those of the answer. TestRecordedClients runs it.
ask() { # PATH MESSAGE OPTIONS...
  path=$1 message=$2
  shift 2
  printf "$message" | curl --silent --http2-prior-knowledge --max-time 20 --data-binary @- -H 'content-type: application/grpc' \
    -H 'te: trailers' "$@" "http://$address/test.Script/$path" --output - --dump-header - | tr -d '\000'
}
address=$1
ask Ask '\0\0\0\0\7\n\5hello' -H 'x: 1' -H 'x: 2' -H 'x-bin: AP8='
ask Ask '\0\0\0\0\6\n\4fail'
ask Ask '\0\0\0\0\6\n\4wait' -H 'grpc-timeout: 200m'
ask Tell '\0\0\0\0\7\n\5three'
ask Talk '\0\0\0\0\3\n\1a\0\0\0\0\0\0\0\0\0\3\n\1b'
