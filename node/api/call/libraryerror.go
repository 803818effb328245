package call

import (
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// toClientLibraryError gives a KV or Lease error the code that it has in the lock and election
// services. etcd implements those with its client library, which drops the code: clients see
// Unknown with the same text, and may compare the code or the text. Unlike in etcd, retryable
// errors keep their code, which helps clients that retry on Unavailable.
func toClientLibraryError(err error) error {
	switch status.Code(err) {
	case codes.InvalidArgument, codes.NotFound, codes.FailedPrecondition, codes.OutOfRange, codes.ResourceExhausted, codes.Unauthenticated, codes.PermissionDenied:
	default:
		return err
	}
	if errors.Is(err, rpctypes.ErrGRPCRequestTooManyRequests) || errors.Is(err, rpctypes.ErrGRPCNotSupportedForLearner) {
		return err
	}
	return status.Error(codes.Unknown, status.Convert(err).Message())
}
