package bucket

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v7"
	"github.com/minio/minio-go/v7"

	"github.com/detcd/detcd/node/port"
)

// permanentError is a failure that a retry can't fix.
type permanentError struct{ error }

func permanent(err error) error { return permanentError{err} }

func (e permanentError) Unwrap() error { return e.error }

// Permanent lets callers of port.Bucket recognize the error.
func (permanentError) Permanent() bool { return true }

func isPermanent(err error) bool {
	_, ok := errors.AsType[permanentError](err)
	return ok
}

// errPlainNotFound is transient: a proxy answers so while it has no route. The S3 client reports it
// as NoSuchKey or NoSuchBucket, which would make intact backups look lost.
var errPlainNotFound = errors.New("404 without an S3 error code: check the endpoint, and any " +
	"proxy in front of it")

// isSetupError recognizes an untrusted certificate, a wrong scheme, and a file that can't be read.
func isSetupError(err error) bool {
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, isFileError := errors.AsType[*fs.PathError](err)
	return untrusted || isFileError || errors.Is(err, http.ErrSchemeMismatch)
}

// isPermanentResponse reports whether the server would reject a retry too.
func isPermanentResponse(r minio.ErrorResponse) bool {
	switch r.Code {
	case "ExpiredToken", "RequestTimeout", "SlowDown", "Throttling", "ThrottlingException",
		"KMS.ThrottlingException", "BadDigest", "IncompleteBody", "OperationAborted":
		return false
	}
	switch r.StatusCode {
	case http.StatusRequestTimeout, http.StatusPreconditionFailed, http.StatusTooManyRequests, 499:
		return false
	}
	return r.StatusCode >= 300 && r.StatusCode < 500 || r.StatusCode == http.StatusNotImplemented
}

// retry repeats try with backoff while it fails transiently, for up to resumeTimeout.
func (s *s3Store) retry(try func() error) error {
	policy := backoff.NewExponentialBackOff()
	policy.InitialInterval = 50 * time.Millisecond
	policy.MaxInterval = 5 * time.Second
	_, err := backoff.Retry(s.ctx, func() (struct{}, error) {
		err := try()
		if isPermanent(err) || errors.Is(err, port.ErrNotExist) || errors.Is(err, errNoResume) {
			err = backoff.Permanent(err)
		}
		return struct{}{}, err
	}, backoff.WithBackOff(policy), backoff.WithMaxElapsedTime(s.resumeTimeout))
	return backoff.LastError(err) // users need the store's error, not that the retries have ended
}

// classifyError classifies an S3 client error and adds advice. It does not wrap the error: its text
// may quote a request's secrets, and io.ErrUnexpectedEOF would look like a corrupt object.
func (s *s3Store) classifyError(ctx context.Context, sess *session, err error) error {
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return fmt.Errorf("%s: %w", sess.host(), context.Cause(ctx))
	}
	secrets := []string{sess.credentials.SecretAccessKey, sess.credentials.SessionToken}
	text := redact(err.Error(), secrets...)
	response, responded := errors.AsType[minio.ErrorResponse](err)
	switch {
	case isSetupError(err):
		return permanent(errors.New(text + "; check the endpoint and AWS_CA_BUNDLE"))
	case !responded:
		return errors.New(text)
	case response.StatusCode == http.StatusNotFound && response.XMLName.Local == "" &&
		response.RequestID == "":
		return fmt.Errorf("%s answers %w", sess.host(), errPlainNotFound)
	case response.Code == minio.NoSuchKey:
		return port.ErrNotExist
	}
	text = strings.TrimSuffix(strings.Join(strings.Fields(text), " "), ".")
	err = fmt.Errorf("%s answers %s: %.300s%s", sess.host(), redact(response.Code, secrets...),
		text, s.advice(response.Code, sess.credentialSource))
	if isPermanentResponse(response) {
		return permanent(err)
	}
	return err
}

func (s *s3Store) advice(code, credentialSource string) string {
	switch code {
	case minio.NoSuchBucket:
		return "; create the bucket " + s.bucket + " first"
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "ExpiredToken":
		return "; the credentials from " + credentialSource + " are wrong or have expired"
	case minio.AccessDenied:
		return "; the credentials from " + credentialSource + " are wrong, or lack a permission on the " +
			"bucket " + s.bucket + ". If its policy requires an encryption header for uploads, " +
			"add ?sse=AES256 or ?sse=aws:kms to the URL"
	case minio.AuthorizationHeaderMalformed, minio.InvalidRegion, "PermanentRedirect",
		"IllegalLocationConstraintException":
		return "; set the bucket's region with AWS_REGION or ?region="
	case "PathStyleDomainForbidden", "SecondLevelDomainForbidden", "VirtualHostDomainRequired":
		return "; add ?addressing-style=virtual to the URL"
	case "RequestTimeTooSkewed":
		return "; set this machine's clock"
	}
	return ""
}

// redact removes secrets from a server's message, even if the message is cut off within one.
func redact(text string, secrets ...string) string {
	const minSecretLen = 8 // replacing a shorter one within words would reveal it
	for _, secret := range secrets {
		if len(secret) < minSecretLen {
			continue
		}
		text = strings.ReplaceAll(text, secret, "(secret)")
		if before, _, cut := strings.Cut(text, secret[:min(len(secret), 2*minSecretLen)]); cut {
			text = before + "(secret)"
		}
	}
	return text
}
