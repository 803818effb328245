// Package inspectpb has the messages of detcd's own calls: see inspect.proto. The JSON handlers are
// in netio/apiserver/web/inspectgw.
package inspectpb

// It needs protoc, and the three plugins at the versions that the files name.
//go:generate protoc -I. --go_out=. --go_opt=paths=source_relative --go-grpc_out=. --go-grpc_opt=paths=source_relative --grpc-gateway_out=../../netio/apiserver/web/inspectgw --grpc-gateway_opt=paths=source_relative,standalone=true,grpc_api_configuration=http.yaml inspect.proto
//go:generate sed -i "s/^package inspectpb/package inspectgw/; s/^Package inspectpb is/Package inspectgw is/" ../../netio/apiserver/web/inspectgw/inspect.pb.gw.go
