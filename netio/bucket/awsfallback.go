package bucket

import (
	"cmp"
	"context"
	"crypto/x509"
	"net/http"
	"os"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	awscredentials "github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// fallback replaces a configuration that the SDK rejects. The SDK rejects even settings that detcd
// does not need: a missing profile beside keys in the environment, or the AWS CLI's "retry_mode =
// legacy". Those must not stop backups. The fallback never uses a metadata service.
func (c awsConfig) fallback(loadErr error, region string, o Options) (awsConfig, error) {
	client := sdkClient(o)
	if c.env.CustomCABundle != "" {
		roots := x509.NewCertPool()
		pem, err := os.ReadFile(c.env.CustomCABundle)
		if err != nil || !roots.AppendCertsFromPEM(pem) {
			return c, loadErr
		}
		client = client.WithTransportOptions(func(t *http.Transport) {
			t.TLSClientConfig.RootCAs = roots
		})
	}
	c.loadErr = loadErr
	c.HTTPClient = client
	switch {
	case c.env.Credentials.HasKeys():
		c.Credentials = awscredentials.StaticCredentialsProvider{Value: c.env.Credentials}
	case c.env.WebIdentityTokenFilePath != "":
		options := sts.Options{Region: cmp.Or(region, defaultRegion), HTTPClient: client}
		options.EndpointOptions.UseFIPSEndpoint = c.env.UseFIPSEndpoint
		endpoint := cmp.Or(os.Getenv("AWS_ENDPOINT_URL_STS"), os.Getenv("AWS_ENDPOINT_URL"))
		if endpoint != "" {
			options.BaseEndpoint = &endpoint
		} else if c.hasUnloadedEndpoint() {
			return c, loadErr
		}
		c.Credentials = stscreds.NewWebIdentityRoleProvider(sts.New(options), c.env.RoleARN,
			stscreds.IdentityTokenFile(c.env.WebIdentityTokenFilePath),
			func(o *stscreds.WebIdentityRoleOptions) { o.RoleSessionName = c.env.RoleSessionName })
	default:
		c.Credentials = c.lenientProfile(&http.Client{Transport: client.GetTransport()})
	}
	return c, nil
}

// lenientProfile reads the shared files with the S3 client's parser, which skips other settings.
func (c awsConfig) lenientProfile(client *http.Client) aws.CredentialsProviderFunc {
	return func(ctx context.Context) (aws.Credentials, error) {
		files := credentials.FileAWSCredentials{Profile: c.env.SharedConfigProfile}
		v, err := files.RetrieveWithCredContext(
			&credentials.CredContext{Context: ctx, Client: client})
		if err != nil || v.AccessKeyID == "" {
			return aws.Credentials{}, permanent(c.loadErr) // err may quote a line with a secret
		}
		return aws.Credentials{AccessKeyID: v.AccessKeyID, SecretAccessKey: v.SecretAccessKey,
			SessionToken: v.SessionToken, CanExpire: !v.Expiration.IsZero(),
			Expires: v.Expiration}, nil
	}
}

// hasUnloadedEndpoint reports whether a rejected profile selects an endpoint. Requests for that
// endpoint must not go to Amazon's default one.
func (c awsConfig) hasUnloadedEndpoint() bool {
	keys := []string{"endpoint_url", "services", "use_fips_endpoint"}
	return c.loadErr != nil && slices.ContainsFunc(keys, c.section().HasKey)
}
