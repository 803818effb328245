package web

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
)

// errorBody is an error response with the fields of all etcd versions: `error` and `grpc_code` up
// to 3.5, `code` in all, and `message` and `details` since 3.6.
type errorBody struct {
	Error    string            `json:"error"`
	GRPCCode codes.Code        `json:"grpc_code"`
	Code     codes.Code        `json:"code"`
	Message  string            `json:"message"`
	Details  []json.RawMessage `json:"details"`
}

// streamErrorBody is the final error of a stream. `grpc_code`, `http_code` and `http_status` are
// for older clients.
type streamErrorBody struct {
	GRPCCode   codes.Code        `json:"grpc_code"`
	HTTPCode   int               `json:"http_code"`
	Message    string            `json:"message"`
	HTTPStatus string            `json:"http_status"`
	Code       codes.Code        `json:"code"`
	Details    []json.RawMessage `json:"details"`
}

// writeError responds to a request that failed in the gateway or the services.
func writeError(_ context.Context, _ *runtime.ServeMux, _ runtime.Marshaler, w http.ResponseWriter, r *http.Request, err error) {
	code := 0
	var custom *runtime.HTTPStatusError
	if errors.As(err, &custom) {
		err, code = custom.Err, custom.HTTPStatus
	}
	s := errorStatus(r.Context(), err)
	if code == 0 {
		code = runtime.HTTPStatusFromCode(s.Code())
	}
	// Encoding cannot fail, as the details are valid JSON.
	body, _ := encodeJSON(errorBody{Error: s.Message(), GRPCCode: s.Code(), Code: s.Code(), Message: s.Message(), Details: statusDetails(s)})
	w.Header().Del("Trailer")
	w.Header().Del("Transfer-Encoding")
	w.Header().Set("Content-Type", "application/json")
	if s.Code() == codes.Unauthenticated {
		w.Header().Set("WWW-Authenticate", s.Message())
	}
	w.WriteHeader(code)
	_, _ = w.Write(body)
}

// streamError returns the final status of a stream.
func streamError(ctx context.Context, err error) *status.Status { return errorStatus(ctx, err) }

// errorStatus returns the status of a failed request body, or else that of err.
func errorStatus(ctx context.Context, err error) *status.Status {
	if s := bodyFailure(ctx); s != nil {
		return s
	}
	return status.Convert(err)
}

// streamErrorLine is the last line of a stream that failed.
func streamErrorLine(s *status.Status) ([]byte, error) {
	code := runtime.HTTPStatusFromCode(s.Code())
	body, err := encodeJSON(map[string]streamErrorBody{"error": {
		GRPCCode: s.Code(), HTTPCode: code, Message: s.Message(), HTTPStatus: http.StatusText(code), Code: s.Code(), Details: statusDetails(s),
	}})
	return append(body, '\n'), err
}

// statusDetails never returns nil: etcd's errors have no details, and show an empty list.
func statusDetails(s *status.Status) []json.RawMessage {
	list := []json.RawMessage{}
	for _, detail := range s.Proto().GetDetails() {
		if text, err := protojson.Marshal(detail); err == nil {
			list = append(list, text)
		}
	}
	return list
}

// encodeJSON encodes v without a newline or HTML escapes, as etcd does.
func encodeJSON(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
}
