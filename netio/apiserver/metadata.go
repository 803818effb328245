package apiserver

import (
	"slices"
	"strings"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node/api/frontend"
)

// requestMetadata returns a request's header fields as gRPC metadata.
func requestMetadata(r *frontend.Request) metadata.MD {
	md := make(metadata.MD, len(r.Head.Fields)+1)
	md[":authority"] = []string{r.Head.Authority}
	for _, f := range r.Head.Fields {
		switch f.Name {
		case "grpc-message-type", "grpc-encoding", "grpc-message", "grpc-status", "grpc-timeout", "te", "host":
			continue
		}
		if strings.HasSuffix(f.Name, "-bin") {
			f.Value, _ = frontend.DecodeBinaryHeader(f.Value) // package frontend has validated it
		}
		md[f.Name] = append(md[f.Name], f.Value)
	}
	return md
}

// metadataFields converts md to header fields, omitting reserved and invalid ones.
func metadataFields(md metadata.MD) (all []hpack.HeaderField) {
	for name, values := range md {
		switch name = strings.ToLower(name); name {
		case "content-type", "user-agent", "grpc-message-type", "grpc-encoding", "grpc-message", "grpc-status", "grpc-timeout", "te":
			continue
		}
		if !validName(name) {
			continue
		}
		for _, v := range values {
			if strings.HasSuffix(name, "-bin") || !hasUnprintable(v) {
				all = append(all, hpack.HeaderField{Name: name, Value: v})
			}
		}
	}
	return all
}

// validateMetadata returns grpc-go's error for metadata that cannot be sent.
func validateMetadata(md metadata.MD) error {
	for name, values := range md {
		switch {
		case name == "":
			return status.Error(codes.Internal, "there is an empty key in the header")
		case name[0] == ':':
			continue
		case !validName(name):
			return status.Errorf(codes.Internal, "header key %q contains illegal characters not in [0-9a-z-_.]", name)
		case !strings.HasSuffix(name, "-bin") && slices.ContainsFunc(values, hasUnprintable):
			return status.Errorf(codes.Internal, "header key %q contains value with non-printable ASCII characters", name)
		}
	}
	return nil
}

func validName(name string) bool {
	for _, c := range []byte(name) {
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '.' && c != '-' && c != '_' {
			return false
		}
	}
	return name != ""
}

func hasUnprintable(value string) bool {
	for _, c := range []byte(value) {
		if c < ' ' || c > '~' {
			return true
		}
	}
	return false
}
