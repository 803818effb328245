# Requests that are no gRPC, some on one connection. TestRecordedClients runs it.
curl --silent --http2-prior-knowledge --max-time 20 -i -b a=1 "http://$1/hello?q=1" --next \
  --silent --http2-prior-knowledge --max-time 20 -I "http://$1/hello" --next \
  --silent --http2-prior-knowledge --max-time 20 -i -d 'a body' "http://$1/echo"
head -c 2000 /dev/zero | curl --silent --http2-prior-knowledge --max-time 20 -i -T - -H 'Expect: 100-continue' "http://$1/count"
