package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go/logging"
	"gopkg.in/ini.v1"
)

// awsConfig is the AWS SDK's configuration, from the environment and the shared files.
type awsConfig struct {
	aws.Config
	env     config.EnvConfig
	profile config.SharedConfig
	file    string // path of the config file
}

// loadAWSConfig sends no request. The region, if any, overrides the configured one.
func loadAWSConfig(ctx context.Context, region string, o Options) (c awsConfig, err error) {
	// The SDK would silently go on to the profile, which may belong to another account.
	hasID := cmp.Or(os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_ACCESS_KEY")) != ""
	hasSecret := cmp.Or(os.Getenv("AWS_SECRET_ACCESS_KEY"), os.Getenv("AWS_SECRET_KEY")) != ""
	if hasID != hasSecret {
		return c, errors.New("only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set")
	}
	c.env, err = config.NewEnvConfig()
	if err != nil {
		return c, fmt.Errorf("correct or unset the AWS_ variable: %w", err)
	}
	c.file = cmp.Or(c.env.SharedConfigFile, config.DefaultSharedConfigFilename())
	c.Config, err = loadSDK(ctx, c.file, region, nil, o)
	if err == nil && c.BaseEndpoint != nil {
		// The SDK creates its STS client before it resolves the endpoint for all services, so it
		// would send a private server's tokens to Amazon.
		c.Config, err = loadSDK(ctx, c.file, region, c.BaseEndpoint, o)
	}
	if err != nil {
		return c, fmt.Errorf("%s: %w", c.credentialSource(), err)
	}
	for _, source := range c.ConfigSources {
		if profile, ok := source.(config.SharedConfig); ok {
			c.profile = profile
		}
	}
	return c, nil
}

func sdkClient(o Options) *awshttp.BuildableClient {
	return awshttp.NewBuildableClient().WithTimeout(o.timeout).
		WithTransportOptions(func(t *http.Transport) {
			t.Proxy = proxyFor
			t.DialContext = dial
			t.DisableKeepAlives = true // each refresh has its own client
		})
}

func loadSDK(ctx context.Context, file, region string, stsEndpoint *string,
	o Options) (aws.Config, error) {
	client := sdkClient(o)
	return config.LoadDefaultConfig(ctx,
		config.WithSharedConfigFiles([]string{file}),
		config.WithHTTPClient(client),
		config.WithLogger(logging.Nop{}),
		config.WithRegion(region),
		config.WithDefaultRegion(defaultRegion), // STS needs one
		// The mode "auto" queries the metadata service, and the others replace the dialer.
		config.WithDefaultsMode(aws.DefaultsModeLegacy),
		config.WithEC2RoleCredentialOptions(func(role *ec2rolecreds.Options) {
			if !o.MetadataCredentials {
				role.Client = noMetadata{}
			}
		}),
		config.WithEndpointCredentialOptions(func(container *endpointcreds.Options) {
			container.HTTPClient = client
			if !o.MetadataCredentials {
				container.HTTPClient = noMetadata{}
				container.Retryer = aws.NopRetryer{}
			}
		}),
		config.WithAssumeRoleCredentialOptions(func(role *stscreds.AssumeRoleOptions) {
			if c, ok := role.Client.(*sts.Client); ok {
				role.Client = withEndpoint(c, stsEndpoint)
			}
		}),
		config.WithWebIdentityRoleCredentialOptions(func(role *stscreds.WebIdentityRoleOptions) {
			allowNoRole(role)
			if c, ok := role.Client.(*sts.Client); ok {
				role.Client = withEndpoint(c, stsEndpoint)
			}
		}))
}

// withEndpoint applies an endpoint, unless one is configured specifically for STS.
func withEndpoint(c *sts.Client, endpoint *string) *sts.Client {
	o := c.Options()
	o.BaseEndpoint = cmp.Or(o.BaseEndpoint, endpoint)
	return sts.New(o)
}

// allowNoRole accepts a web identity without AWS_ROLE_ARN, which MinIO's STS does not need. The
// SDK validates a copy of the options that has no client yet, so the placeholder is never sent.
func allowNoRole(o *stscreds.WebIdentityRoleOptions) {
	if o.Client == nil && o.RoleARN == "" {
		o.RoleARN = "none"
	}
}

var errNoCredentials = permanent(errors.New("no credentials for S3: set AWS_ACCESS_KEY_ID and " +
	"AWS_SECRET_ACCESS_KEY, a web identity, or a profile in AWS's shared files, which this user " +
	"must be able to read. The role of an instance or a container is used only with " +
	"--backup-metadata-credentials (detcdutl: --metadata-credentials)"))

// noMetadata replaces the clients of the instance and container metadata services, which the SDK
// uses at the end of its default chain and for a profile's credential_source.
type noMetadata struct{}

func (noMetadata) Do(*http.Request) (*http.Response, error) { return nil, errNoCredentials }

func (noMetadata) GetMetadata(context.Context, *imds.GetMetadataInput,
	...func(*imds.Options)) (*imds.GetMetadataOutput, error) {
	return nil, errNoCredentials
}

// credentialSource describes the source of the credentials, for error messages.
func (c awsConfig) credentialSource() string {
	switch {
	case aws.IsCredentialsProvider(c.Credentials, (*ec2rolecreds.Provider)(nil)),
		aws.IsCredentialsProvider(c.Credentials, (*endpointcreds.Provider)(nil)):
		return "the metadata service"
	case c.Credentials == nil: // the profile failed to load
	case c.env.Credentials.HasKeys():
		return "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
	case c.env.WebIdentityTokenFilePath != "":
		return "the web identity in AWS_WEB_IDENTITY_TOKEN_FILE"
	}
	return fmt.Sprintf("the profile %q in AWS's shared files",
		cmp.Or(c.env.SharedConfigProfile, "default"))
}

// retrieve gets credentials. Its errors contain no secret.
func (c awsConfig) retrieve(ctx context.Context) (aws.Credentials, error) {
	creds, err := c.provider().Retrieve(ctx)
	if err == nil {
		return creds, nil
	}
	if permErr, ok := errors.AsType[permanentError](err); ok {
		return creds, permErr
	}
	text := redact(err.Error(), c.secrets()...)
	if processErr, ok := errors.AsType[*processcreds.ProviderError](err); ok {
		// The SDK quotes output that it can't parse.
		text, _, _ = strings.Cut(processErr.Error(), " output: ")
	}
	failure := fmt.Errorf("no credentials from %s: %.500s", c.credentialSource(), text)
	response, ok := errors.AsType[*awshttp.ResponseError](err)
	if ok && response.HTTPStatusCode() == http.StatusForbidden || isSetupError(err) {
		return creds, permanent(failure)
	}
	return creds, failure
}

// provider runs a credential_process directly where the shell that the SDK uses is missing, as in
// minimal container images.
func (c awsConfig) provider() aws.CredentialsProvider {
	args := strings.Fields(c.profile.CredentialProcess)
	if len(args) == 0 || !aws.IsCredentialsProvider(c.Credentials, (*processcreds.Provider)(nil)) {
		return c.Credentials
	}
	if _, err := exec.LookPath("sh"); err == nil || runtime.GOOS == "windows" {
		return c.Credentials
	}
	return processcreds.NewProviderCommand(processcreds.NewCommandBuilderFunc(
		func(ctx context.Context) (*exec.Cmd, error) {
			return exec.CommandContext(ctx, args[0], args[1:]...), nil
		}))
}

// secrets returns the configured tokens that requests for credentials carry.
func (c awsConfig) secrets() []string {
	tokens := []string{c.env.Credentials.SessionToken, c.env.ContainerAuthorizationToken}
	files := []string{c.env.WebIdentityTokenFilePath}
	for p := &c.profile; p != nil; p = p.Source {
		tokens = append(tokens, p.Credentials.SessionToken)
		files = append(files, p.WebIdentityTokenFile)
	}
	for _, file := range files {
		token, _ := os.ReadFile(file) // an unreadable one was not sent
		tokens = append(tokens, strings.TrimSpace(string(token)))
	}
	return tokens
}

// endpoint returns the profile's endpoint for S3, if any.
func (c awsConfig) endpoint(ctx context.Context) string {
	if ignore, _, _ := config.GetIgnoreConfiguredEndpoints(ctx, c.ConfigSources); ignore {
		return ""
	}
	serviceEndpoint, _, _ := c.profile.GetServiceBaseEndpoint(ctx, "S3")
	return cmp.Or(serviceEndpoint, c.profile.BaseEndpoint)
}

// section returns the profile's raw section of the config file, or an empty one on error.
func (c awsConfig) section() *ini.Section {
	file, err := ini.LoadSources(
		ini.LoadOptions{AllowNestedValues: true, SkipUnrecognizableLines: true}, c.file)
	if err != nil {
		file = ini.Empty()
	}
	name := cmp.Or(c.env.SharedConfigProfile, "default")
	if name == "default" && !file.HasSection("profile default") {
		return file.Section(name)
	}
	return file.Section("profile " + name)
}

// s3Setting returns a value nested under the profile's key "s3". The AWS CLI reads these; the SDK
// does not.
func (c awsConfig) s3Setting(name string) string {
	for _, line := range c.section().Key("s3").NestedValues() {
		key, value, _ := strings.Cut(line, "=")
		if strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return ""
}
