package bucket

import (
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/minio/minio-go/v7"

	"github.com/detcd/detcd/netio/bucket/buckettest"
)

const (
	secret   = "hush-hush-hush"
	fileKeys = "aws_access_key_id = of-file\naws_secret_access_key = " + secret + "\n"
	role     = "[default]\nrole_arn = role\n"
	chained  = role + "source_profile = p\n[profile p]\n" + fileKeys
)

// useProfile writes the config file, and removes the keys from the environment.
func useProfile(t *testing.T, config string) {
	buckettest.Setenv(t, "AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=", "AWS_MAX_ATTEMPTS=1",
		"AWS_CONFIG_FILE="+file(t, config))
}

func signedBy(r *http.Request, key string) bool {
	return strings.Contains(r.Header.Get("Authorization"), "="+key+"/")
}

func grantRole(w http.ResponseWriter, r *http.Request) {
	fmt.Fprintf(w, "<%[1]sResponse><%[1]sResult><Credentials><AccessKeyId>of-sts</AccessKeyId>"+
		"<SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>"+
		"<Expiration>%s</Expiration></Credentials></%[1]sResult></%[1]sResponse>",
		r.FormValue("Action"), time.Now().Add(time.Hour).UTC().Format(time.RFC3339))
}

func deny(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
}

// serveKey accepts one access key. Its STS grants a role, and its refusals quote tokens.
func serveKey(t *testing.T, key string) {
	serve(t, func(w http.ResponseWriter, r *http.Request, fake http.Handler) {
		switch {
		case r.URL.Path == "/container" || strings.HasPrefix(r.URL.Path, "/latest/"):
			t.Errorf("a metadata service was queried: %s", r.URL)
		case signedBy(r, key):
			fake.ServeHTTP(w, r)
		case r.URL.Path != "/":
			http.Error(w, "<Error><Code>AccessDenied</Code><Message>"+
				r.Header.Get("X-Amz-Security-Token")+"</Message></Error>", http.StatusForbidden)
		case (r.FormValue("WebIdentityToken") == secret || signedBy(r, "of-file")) &&
			(r.FormValue("RoleArn") == "role" || r.FormValue("RoleArn") == ""):
			grantRole(w, r)
		default:
			http.Error(w, "<ErrorResponse><Error><Code>AccessDenied</Code><Message>"+
				r.FormValue("WebIdentityToken")+"</Message></Error></ErrorResponse>",
				http.StatusForbidden)
		}
	})
}

func TestS3_Credentials(t *testing.T) {
	const optIn = "--backup-metadata-credentials"
	shared := func(text string) string { return "AWS_SHARED_CREDENTIALS_FILE=" + file(t, text) }
	web := "AWS_WEB_IDENTITY_TOKEN_FILE=" + file(t, secret)
	container := []string{"AWS_CONTAINER_CREDENTIALS_FULL_URI=$AWS_ENDPOINT_URL/container"}
	for name, c := range map[string]struct {
		env        []string
		config     string
		key, fails string // the key that signs, or a part of the error
	}{
		"none":      {fails: optIn},
		"container": {env: container, fails: optIn},
		"instance as source": {config: role + "credential_source = Ec2InstanceMetadata",
			fails: optIn},
		"container as source": {config: role + "credential_source = EcsContainer",
			env: container, fails: optIn},
		"defaults mode": {config: "[default]\ndefaults_mode = auto\n" + fileKeys,
			env: []string{"AWS_REGION=", "AWS_DEFAULTS_MODE=auto"}, key: "of-file"},
		"half": {env: []string{"AWS_SECRET_ACCESS_KEY=" + secret}, fails: "only one"},
		"file": {env: []string{shared("[default]\n" + fileKeys)}, key: "of-file"},
		"profile": {env: []string{shared("[p]\n" + fileKeys), "AWS_PROFILE=p"},
			key: "of-file"},
		"other profile": {env: []string{shared("[p]\n" + fileKeys)}, fails: "no credentials for"},
		"lost profile":  {env: []string{shared(""), "AWS_PROFILE=p"}, fails: `profile "p"`},
		"broken file":   {env: []string{shared("[default]\n" + secret)}, fails: "shared files"},
		"role":          {config: chained, env: []string{"AWS_REGION="}, key: "of-sts"},
		"STS of the profile": {config: "[default]\nendpoint_url = http://s3.test",
			env: []string{web, "AWS_ENDPOINT_URL="}, key: "of-sts"},
		"web identity": {env: []string{web, "AWS_ROLE_ARN=role"}, key: "of-sts"},
		"no role":      {env: []string{web}, key: "of-sts"},
		"wrong role":   {env: []string{web, "AWS_ROLE_ARN=other"}, fails: "web identity"},
		"quoted": {env: []string{"AWS_ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY=b",
			"AWS_SESSION_TOKEN=" + secret}, fails: "are wrong, or lack a permission"},
	} {
		t.Run(name, func(t *testing.T) {
			serveKey(t, c.key)
			useProfile(t, c.config)
			for _, variable := range c.env {
				buckettest.Setenv(t, os.ExpandEnv(variable))
			}
			b := open(t, s3URL, Options{})
			if c.fails == "" {
				roundTrip(t, b)
				return
			}
			err := b.Check()
			wantError(t, err, c.fails)
			if strings.Contains(err.Error(), secret) || !isPermanent(err) {
				t.Errorf("the error has the secret, or is transient: %v", err)
			}
		})
	}
}

func TestAWSConfig_IgnoresTheDefaultsMode(t *testing.T) {
	serveKey(t, "")
	t.Setenv("AWS_DEFAULTS_MODE", "auto")
	c, err := loadAWSConfig(t.Context(), "", Options{})
	if err != nil || c.DefaultsMode != aws.DefaultsModeLegacy {
		t.Errorf("mode %q, %v", c.DefaultsMode, err)
	}
}

// advance ages the cached credentials.
func advance(b *Bucket, d time.Duration) {
	s := b.store.(*s3Store).sessions
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refreshAt = s.refreshAt.Add(-d)
	s.current.credentials.Expires = s.current.credentials.Expires.Add(-d)
}

func TestS3_CredentialsAreKeptUntilTheyExpire(t *testing.T) {
	var down atomic.Bool
	var calls atomic.Int32
	serve(t, func(w http.ResponseWriter, r *http.Request, fake http.Handler) {
		switch {
		case signedBy(r, "of-sts"):
			fake.ServeHTTP(w, r)
		case down.Load():
			calls.Add(1)
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			grantRole(w, r)
		}
	})
	useProfile(t, chained)
	b := open(t, s3URL, Options{timeout: time.Minute})
	roundTrip(t, b)
	down.Store(true)
	advance(b, 40*time.Minute)
	roundTrip(t, b)
	if calls.Load() == 0 {
		t.Error("no refresh was tried before the expiry")
	}
	advance(b, 40*time.Minute)
	err := b.Check()
	wantError(t, err, "no credentials from", "503")
	if isPermanent(err) {
		t.Errorf("permanent: %v", err)
	}
	down.Store(false)
	roundTrip(t, b)
}

func TestS3_RotatedKeysNeedNoRestart(t *testing.T) {
	serveKey(t, "rotated")
	useProfile(t, "[default]\n"+fileKeys)
	b := open(t, s3URL, Options{timeout: time.Minute})
	wantError(t, b.Check(), "AccessDenied")
	rotated := "[default]\n" + strings.Replace(fileKeys, "of-file", "rotated", 1)
	check(t, os.WriteFile(os.Getenv("AWS_CONFIG_FILE"), []byte(rotated), 0o600))
	advance(b, staticCredentialsTTL)
	roundTrip(t, b)
}

// signedFor verifies the signature with AWS's own signer.
func signedFor(r *http.Request, region string) bool {
	parts := regexp.MustCompile(`SignedHeaders=(.*), ?(Signature=.*)`).
		FindStringSubmatch(r.Header.Get("Authorization"))
	when, err := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
	if parts == nil || err != nil {
		return false
	}
	again := &http.Request{Method: r.Method, URL: new(*r.URL), Host: r.Host, Header: http.Header{}}
	for name := range strings.SplitSeq(parts[1], ";") {
		if name != "host" {
			again.Header.Set(name, r.Header.Get(name))
		}
	}
	err = v4.NewSigner().SignHTTP(r.Context(),
		aws.Credentials{AccessKeyID: "of-file", SecretAccessKey: secret}, again,
		r.Header.Get("X-Amz-Content-Sha256"), "s3", region, when,
		func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
	return err == nil && strings.HasSuffix(again.Header.Get("Authorization"), parts[2])
}

func TestS3_EndpointsAndRegions(t *testing.T) {
	const (
		right   = "region = eu-west-3\nendpoint_url = http://s3.test\n"
		wrong   = "region = wrong\nendpoint_url = http://wrong.test\n"
		virtual = "s3 =\n  max_queue_size = 9\n  addressing_style = virtual\n"
	)
	for name, c := range map[string]struct {
		profile, query string
		env            []string
		root           string // host and path of the bucket
		redirects      bool
	}{
		"profile": {profile: right, root: "s3.test/backups"},
		"services": {profile: right + "services = s\n[services s]\ns3 =\n" +
			"  endpoint_url = http://own.test\n", root: "own.test/backups"},
		"environment first": {profile: wrong, root: "s3.test/backups",
			env: []string{"AWS_REGION=eu-west-3", "AWS_ENDPOINT_URL=http://s3.test"}},
		"URL first": {profile: wrong + virtual, root: "s3.test/backups",
			env:   []string{"AWS_REGION=wrong", "AWS_ENDPOINT_URL_S3=http://wrong.test"},
			query: "region=eu-west-3&endpoint=http://s3.test&addressing-style=path"},
		"virtual host in profile": {profile: virtual + right, root: "backups.s3.test"},
		"virtual host in URL": {profile: right, query: "addressing-style=virtual",
			root: "backups.s3.test"},
		"path": {profile: right, query: "endpoint=http://s3.test/v1/s3/",
			root: "s3.test/v1/s3/backups"},
		"other region": {profile: right, query: "region=us-west-2", root: "s3.test/backups",
			redirects: true},
		"no region": {query: "endpoint=http://s3.test", root: "s3.test/backups", redirects: true},
	} {
		t.Run(name, func(t *testing.T) {
			var redirects atomic.Int32
			serve(t, func(w http.ResponseWriter, r *http.Request, fake http.Handler) {
				key, found := strings.CutPrefix(r.Host+r.URL.Path, c.root+"/")
				switch {
				case found && signedFor(r, "eu-west-3"):
					r.URL.Path = "/backups/" + key
					fake.ServeHTTP(w, r)
				case found && c.redirects && redirects.Add(1) <= 2:
					w.Header().Set("X-Amz-Bucket-Region", "eu-west-3")
					http.Error(w, "<Error><Code>PermanentRedirect</Code></Error>",
						http.StatusMovedPermanently)
				default:
					deny(w, r)
				}
			})
			useProfile(t, "[profile p]\n"+fileKeys+c.profile)
			buckettest.Setenv(t, "AWS_PROFILE=p", "AWS_REGION=", "AWS_ENDPOINT_URL=")
			buckettest.Setenv(t, c.env...)
			b := open(t, s3URL+"?"+c.query, Options{})
			check(t, b.Check())
			roundTrip(t, b)
		})
	}
}

// Presigning shows the host without sending a request.
func TestS3_AmazonHosts(t *testing.T) {
	const plain, dual = "s3.eu-west-3.amazonaws.com", "s3.dualstack.eu-west-3.amazonaws.com"
	const ipv6 = "# on a host with IPv6\n"
	original := interfaceAddrs
	t.Cleanup(func() { interfaceAddrs = original })
	for profile, want := range map[string]string{
		"":                                     plain,
		"endpoint_url = https://" + plain:      plain,
		"endpoint_url = https://" + dual:       dual,
		"use_dualstack_endpoint = true":        dual,
		"s3 =\n use_dualstack_endpoint = true": dual,
		"use_fips_endpoint = true":             "s3-fips.eu-west-3.amazonaws.com",

		"endpoint_url = http://s3.test\nignore_configured_endpoint_urls = true": plain,

		ipv6:                                    dual,
		ipv6 + "use_dualstack_endpoint = false": plain,
	} {
		interfaceAddrs = func() ([]net.Addr, error) {
			ip := "fe80::1"
			if strings.HasPrefix(profile, ipv6) {
				ip = "2001:db8::1"
			}
			return []net.Addr{&net.IPNet{IP: net.ParseIP(ip)}}, nil
		}
		serveKey(t, "")
		useProfile(t, "[default]\nregion = eu-west-3\n"+fileKeys+profile)
		buckettest.Setenv(t, "AWS_REGION=", "AWS_ENDPOINT_URL=")
		s := open(t, s3URL, Options{}).store.(*s3Store)
		check(t, s.run(t.Context(), func(ctx context.Context, c *minio.Core) error {
			u, err := c.PresignedGetObject(ctx, s.bucket, "a", time.Minute, nil)
			if err == nil && u.Host != "backups."+want {
				t.Errorf("%q: host %s", profile, u.Host)
			}
			return err
		}))
	}
}

func TestS3_RegionsThatTheClientLacks(t *testing.T) {
	for _, c := range []struct{ region, dualStack, style, host string }{
		{"eu-east-9", "false", "auto", "backups.s3.eu-east-9.amazonaws.com"},
		{"eu-east-9", "true", "path", "s3.dualstack.eu-east-9.amazonaws.com"},
		{"cn-south-9", "false", "path", "s3.cn-south-9.amazonaws.com.cn"},
		{"eusc-fr-west-9", "false", "path", "s3.eusc-fr-west-9.amazonaws.eu"},
		{"us-east-1", "false", "path", "s3.us-east-1.amazonaws.com"},
		{"auto", "false", "path", "s3.us-east-1.amazonaws.com"},
	} {
		mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Host != c.host || !signedFor(r, c.region) {
				t.Errorf("%v: host %s, signature valid: %t", c, r.Host, signedFor(r, c.region))
			}
			w.WriteHeader(http.StatusNoContent)
		}))
		t.Cleanup(mock.Close)
		serveKey(t, "")
		useProfile(t, "[default]\n"+fileKeys+"use_dualstack_endpoint = "+c.dualStack)
		buckettest.Setenv(t, "AWS_REGION="+c.region, "AWS_ENDPOINT_URL=")
		s := open(t, s3URL+"?addressing-style="+c.style, Options{}).store.(*s3Store)
		session, err := s.sessions.get(t.Context())
		check(t, err)
		session.transport = &http.Transport{ // reaches only the mock
			DialTLSContext: func(_ context.Context, network, address string) (net.Conn, error) {
				if address != c.host+":443" {
					t.Errorf("%v: dialed %s", c, address)
				}
				return net.Dial(network, mock.Listener.Addr().String())
			},
		}
		remove := func(ctx context.Context, m *minio.Core) error {
			return m.RemoveObject(ctx, s.bucket, "a", minio.RemoveObjectOptions{})
		}
		check(t, session.send(t.Context(), c.region, remove))
	}
}

func TestS3_CABundle(t *testing.T) {
	s := httptest.NewUnstartedServer(httputil.NewSingleHostReverseProxy(
		&url.URL{Scheme: "http", Host: buckettest.StartFake(t).Address}))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	use(t, buckettest.Env(t, s.Listener.Addr().String()))
	t.Setenv("AWS_ENDPOINT_URL", s.URL)
	err := open(t, s3URL, Options{}).Check()
	wantError(t, err, "AWS_CA_BUNDLE")
	if !isPermanent(err) {
		t.Errorf("transient: %v", err)
	}
	block := &pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}
	ca := file(t, string(pem.EncodeToMemory(block)))
	t.Setenv("AWS_CA_BUNDLE", ca)
	roundTrip(t, open(t, s3URL, Options{}))
	t.Setenv("AWS_CA_BUNDLE", "")
	useProfile(t, "[default]\n"+fileKeys+"ca_bundle = "+ca)
	roundTrip(t, open(t, s3URL, Options{}))
}

// No other credentials or endpoint replace those of a rejected configuration.
func TestAWSConfig_ReportsWhatTheSDKRejects(t *testing.T) {
	for want, c := range map[string]struct{ config, variable string }{
		"retry_mode":     {"[default]\nretry_mode = legacy\n" + fileKeys, "AWS_PROFILE="},
		"AWS_RETRY_MODE": {"[default]\n" + fileKeys, "AWS_RETRY_MODE=legacy"},
		`"missing"`:      {"[default]\n" + fileKeys, "AWS_PROFILE=missing"},
	} {
		t.Run(want, func(t *testing.T) {
			serveKey(t, "")
			useProfile(t, c.config)
			buckettest.Setenv(t, c.variable)
			_, err := loadAWSConfig(t.Context(), "", Options{})
			wantError(t, err, want)
		})
	}
}
