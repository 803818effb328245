package bucket

import (
	"cmp"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// IsURL reports whether s is a bucket URL rather than a path.
func IsURL(s string) bool {
	return strings.HasPrefix(s, "s3://") || strings.HasPrefix(s, "file://")
}

// location is a parsed URL, with defaults from the environment.
type location struct {
	displayURL string
	dir        string // for file://; the rest is for s3://

	bucket, region string
	prefix         string   // empty, or ends with a slash
	endpoint       *url.URL // nil: the profile's, or Amazon's
	addressing     string
	encryption     encryption
}

var urlParameters = []string{"endpoint", "region", "addressing-style", "sse", "sse-kms-key-id"}

// parseURL parses a bucket URL. Its errors omit the URL, which may contain a password.
func parseURL(s string) (location, error) {
	path, _, _ := strings.Cut(s, "?")
	inPath := func(parameter string) bool { return strings.Contains(path, "&"+parameter+"=") }
	switch {
	case s != strings.TrimSpace(s):
		return location{}, errors.New("the bucket URL begins or ends with white space: remove " +
			"it, or write %20 if the name really has a space")
	case slices.ContainsFunc(urlParameters, inPath):
		return location{}, errors.New("the first parameter of the bucket URL must follow a ?, as " +
			"in s3://BUCKET/PREFIX?region=REGION; write %26 if the prefix really has an &")
	case filepath.IsAbs(s):
		return location{displayURL: s, dir: filepath.Clean(s)}, nil
	}
	u, err := url.Parse(s)
	switch {
	case !IsURL(s), err != nil && !strings.Contains(s, "@"), err == nil && u.Fragment != "":
		return location{}, errors.New("the bucket URL must be s3://BUCKET/PREFIX or " +
			"file:///DIRECTORY")
	case err != nil, u.User != nil, u.Scheme == "s3" && strings.Contains(u.Host, ":"):
		return location{}, errors.New("the bucket URL must not contain a user, password or port: " +
			"set credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and the server in " +
			"?endpoint=https://HOST:PORT")
	case u.Scheme == "file":
		return parseFile(u)
	}
	return parseS3(u)
}

func parseFile(u *url.URL) (location, error) {
	dir := filepath.FromSlash(u.Path)
	if len(dir) > 1 && filepath.VolumeName(dir[1:]) != "" { // file:///C:/backups
		dir = dir[1:]
	}
	if u.Host != "" || u.RawQuery != "" || !filepath.IsAbs(dir) {
		return location{}, errors.New("a file URL needs three slashes and an absolute path, as " +
			"in file:///mnt/backups")
	}
	return location{displayURL: u.String(), dir: filepath.Clean(dir)}, nil
}

func parseS3(u *url.URL) (location, error) {
	loc := location{bucket: u.Host, prefix: strings.Trim(u.Path, "/")}
	if s3utils.CheckValidBucketName(loc.bucket) != nil {
		return loc, errors.New("the URL has no valid bucket name (3 to 63 letters, digits, dots " +
			"and hyphens): use s3://BUCKET/PREFIX")
	}
	if loc.prefix != "" {
		loc.prefix += "/"
	}
	query, err := url.ParseQuery(u.RawQuery)
	for name := range query {
		if !slices.Contains(urlParameters, name) {
			err = errors.ErrUnsupported
		}
	}
	if err != nil {
		return loc, errors.New("the bucket URL supports only the parameters " +
			strings.Join(urlParameters, ", ") +
			", as in s3://BUCKET/PREFIX?endpoint=https://HOST&region=REGION")
	}
	loc.region = cmp.Or(query.Get("region"), os.Getenv("AWS_REGION"),
		os.Getenv("AWS_DEFAULT_REGION"))
	loc.addressing = query.Get("addressing-style")
	if _, known := addressingStyles[loc.addressing]; !known {
		return loc, errors.New("?addressing-style= must be auto, path or virtual")
	}
	loc.encryption, err = parseEncryption(query)
	if err != nil {
		return loc, err
	}
	endpoint := query.Get("endpoint")
	if !strings.EqualFold(os.Getenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"), "true") {
		endpoint = cmp.Or(endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"))
	}
	if endpoint == "" && query.Has("endpoint") { // probably an unset variable: do not use Amazon
		return loc, errors.New("?endpoint= is empty: give HOST:PORT, or remove it for Amazon S3")
	}
	loc.displayURL = u.String()
	loc.endpoint, err = parseEndpoint(endpoint)
	return loc, err
}

func parseEncryption(query url.Values) (encryption, error) {
	e := encryption{query.Get("sse"), query.Get("sse-kms-key-id")}
	kms := e.algorithm == "aws:kms" || e.algorithm == "aws:kms:dsse"
	switch {
	case query.Has("sse") && !kms && e.algorithm != "AES256":
		return e, errors.New("?sse= must be AES256, aws:kms or aws:kms:dsse")
	case query.Has("sse-kms-key-id") && (!kms || e.kmsKey == ""):
		return e, errors.New("to choose a KMS key, write ?sse=aws:kms&sse-kms-key-id=KEY")
	}
	return e, nil
}

// parseEndpoint returns nil for an empty string.
func parseEndpoint(s string) (*url.URL, error) {
	if s == "" {
		return nil, nil
	}
	if !strings.Contains(s, "://") {
		s = "https://" + s
	}
	e, err := url.Parse(strings.TrimRight(s, "/"))
	if err != nil || e.Scheme != "http" && e.Scheme != "https" || e.Host == "" ||
		strings.Contains(s, "@") || e.RawQuery != "" ||
		!s3utils.IsValidDomain(e.Hostname()) && !s3utils.IsValidIP(e.Hostname()) {
		return nil, errors.New("the bucket endpoint (?endpoint=, AWS_ENDPOINT_URL_S3, " +
			"AWS_ENDPOINT_URL or the profile's endpoint_url) must be https://HOST[:PORT][/PATH] " +
			"or http://HOST[:PORT][/PATH], with no password")
	}
	return e, nil
}
