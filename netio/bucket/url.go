package bucket

import (
	"cmp"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// IsURL tells the URL of a bucket from the name of a file.
func IsURL(s string) bool {
	return strings.HasPrefix(s, "s3://") || strings.HasPrefix(s, "file://")
}

// location is what a URL says, and what the environment adds.
type location struct {
	shown string
	dir   string // of file://; the rest is of s3://

	bucket, region string
	prefix         string // empty, or with a slash at its end
	endpoint       *url.URL
}

// parseURL never repeats the URL: somebody may have written a password into it.
func parseURL(s string) (location, error) {
	path, _, _ := strings.Cut(s, "?")
	switch {
	case s != strings.TrimSpace(s):
		return location{}, errors.New("the URL of a bucket begins or ends with white space: " +
			"remove it, or write %20 if the name really has a space")
	case strings.Contains(path, "&region="), strings.Contains(path, "&endpoint="):
		return location{}, errors.New("the first parameter in the URL of a bucket follows a ?, " +
			"as in s3://BUCKET/PREFIX?region=REGION; write %26 if the prefix really has an &")
	case filepath.IsAbs(s):
		return location{shown: s, dir: filepath.Clean(s)}, nil
	}
	u, err := url.Parse(s)
	switch {
	case !IsURL(s), err != nil && !strings.Contains(s, "@"), err == nil && u.Fragment != "":
		return location{}, errors.New("the URL of a bucket is s3://BUCKET/PREFIX or " +
			"file:///DIRECTORY")
	case err != nil, u.User != nil, u.Scheme == "s3" && strings.Contains(u.Host, ":"):
		return location{}, errors.New("the URL of a bucket has no user, password or port: " +
			"credentials belong into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and a server " +
			"into ?endpoint=https://HOST:PORT")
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
		return location{}, errors.New("the URL of a directory has three slashes and then its " +
			"whole path, as in file:///mnt/backups")
	}
	return location{shown: u.String(), dir: filepath.Clean(dir)}, nil
}

func parseS3(u *url.URL) (location, error) {
	at := location{bucket: u.Host, prefix: strings.Trim(u.Path, "/")}
	if s3utils.CheckValidBucketName(at.bucket) != nil {
		return at, errors.New("the URL lacks a valid name of a bucket, of 3 to 63 letters, " +
			"digits, dots and hyphens: write s3://BUCKET/PREFIX")
	}
	if at.prefix != "" {
		at.prefix += "/"
	}
	query, err := url.ParseQuery(u.RawQuery)
	for name := range query {
		if name != "endpoint" && name != "region" {
			err = errors.ErrUnsupported
		}
	}
	if err != nil {
		return at, errors.New("the URL of a bucket has no parameters but endpoint and region, " +
			"as in s3://BUCKET/PREFIX?endpoint=https://HOST&region=REGION")
	}
	at.region = cmp.Or(query.Get("region"), os.Getenv("AWS_REGION"),
		os.Getenv("AWS_DEFAULT_REGION"))
	amazon := "https://s3.amazonaws.com" // the client goes on to that of the region
	if strings.HasPrefix(at.region, "cn-") {
		amazon = "https://s3." + at.region + ".amazonaws.com.cn"
	}
	endpoint := cmp.Or(query.Get("endpoint"), os.Getenv("AWS_ENDPOINT_URL_S3"),
		os.Getenv("AWS_ENDPOINT_URL"))
	if endpoint == "" && query.Has("endpoint") { // it was not meant for Amazon
		return at, errors.New("?endpoint= is empty: give HOST:PORT, or remove it for Amazon S3")
	}
	if endpoint != "" && !strings.Contains(endpoint, "://") {
		endpoint = "https://" + endpoint
	}
	e, err := url.Parse(cmp.Or(endpoint, amazon))
	if err != nil || e.Scheme != "http" && e.Scheme != "https" || e.Host == "" || e.User != nil ||
		strings.Trim(e.Path, "/") != "" || e.RawQuery != "" {
		return at, errors.New("the endpoint of a bucket (?endpoint=, AWS_ENDPOINT_URL_S3 or " +
			"AWS_ENDPOINT_URL) is https://HOST[:PORT] or http://HOST[:PORT], with no password " +
			"and no path")
	}
	at.endpoint, at.shown = e, u.String()
	return at, nil
}
