package bucket

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/minio/minio-go/v7"
)

const defaultRegion = "us-east-1"

var addressingStyles = map[string]minio.BucketLookupType{
	"":        minio.BucketLookupAuto,
	"auto":    minio.BucketLookupAuto,
	"path":    minio.BucketLookupPath,
	"virtual": minio.BucketLookupDNS,
}

// A target describes how to reach the bucket. The URL overrides the environment, which overrides
// the profile.
type target struct {
	customEndpoint *url.URL // nil for Amazon S3
	addressing     minio.BucketLookupType
	dualStack      bool
	fips           bool
	transport      *http.Transport
	region         atomic.Pointer[string] // the server may correct it
}

func newTarget(ctx context.Context, loc location, c awsConfig) (*target, error) {
	t := &target{customEndpoint: loc.endpoint}
	if t.customEndpoint == nil {
		var err error
		t.customEndpoint, err = parseEndpoint(c.endpoint(ctx))
		if err != nil {
			return nil, err
		}
	}
	style := cmp.Or(loc.addressing, c.s3Setting("addressing_style"))
	addressing, known := addressingStyles[style]
	if !known {
		return nil, fmt.Errorf("addressing_style in %s must be auto, path or virtual", c.file)
	}
	t.addressing = addressing
	switch dual := cmp.Or(c.env.UseDualStackEndpoint, c.profile.UseDualStackEndpoint); {
	case t.customEndpoint != nil:
		t.dualStack = strings.Contains(t.customEndpoint.Host, ".dualstack.")
	case dual == aws.DualStackEndpointStateUnset:
		setting := c.s3Setting("use_dualstack_endpoint")
		t.dualStack = strings.EqualFold(setting, "true") || setting == "" && hasIPv6()
	default:
		t.dualStack = dual == aws.DualStackEndpointStateEnabled
	}
	fips := cmp.Or(c.env.UseFIPSEndpoint, c.profile.UseFIPSEndpoint)
	t.fips = fips == aws.FIPSEndpointStateEnabled
	t.region.Store(new(cmp.Or(loc.region, c.profile.Region)))
	// The SDK has added the configured CA bundle to the client of loadAWSConfig.
	roots := c.HTTPClient.(*awshttp.BuildableClient).GetTransport().TLSClientConfig.RootCAs
	t.transport = newTransport(roots)
	return t, nil
}

func (t *target) endpoint(region string) *url.URL {
	host := "s3.amazonaws.com" // the client replaces it with the region's
	switch {
	case t.customEndpoint != nil:
		return t.customEndpoint
	case t.fips && t.dualStack:
		host = "s3-fips.dualstack." + cmp.Or(region, defaultRegion) + ".amazonaws.com"
	case t.fips:
		host = "s3-fips." + cmp.Or(region, defaultRegion) + ".amazonaws.com"
	case strings.HasPrefix(region, "cn-"):
		host = "s3." + region + ".amazonaws.com.cn"
	}
	return &url.URL{Scheme: "https", Host: host}
}

// host names the server in error messages.
func (t *target) host() string { return t.endpoint(*t.region.Load()).Host }

var (
	fallbackHost = regexp.MustCompile(`^((?:.+\.)?s3\.(?:dualstack\.)?)us-east-1\.amazonaws\.com$`)
	awsRegion    = regexp.MustCompile(`^[a-z]+(-[a-z]+)+-\d+$`)
)

// regionalHost corrects the S3 client, which uses us-east-1 for any region that its table lacks.
// A name such as "auto" stays there, so that the server can report the bucket's region.
func regionalHost(host, region string) string {
	match := fallbackHost.FindStringSubmatch(host)
	switch {
	case match == nil || !awsRegion.MatchString(region):
		return host
	case strings.HasPrefix(region, "cn-"):
		return match[1] + region + ".amazonaws.com.cn"
	case strings.HasPrefix(region, "eusc-"):
		return match[1] + region + ".amazonaws.eu"
	}
	return match[1] + region + ".amazonaws.com"
}
