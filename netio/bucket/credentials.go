package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// provider finds credentials where AWS's own tools look, in their order. The client's own chain
// would go on without any where it finds none, and hide why.
type provider struct {
	life      context.Context
	options   Options
	region    string
	transport *http.Transport
	// looking has an item while a look is under way. One that hangs holds a thread or a process.
	looking chan struct{}

	mu      sync.Mutex
	from    string
	renewAt time.Time
	secrets []string // the latest: requests with those before may still be under way
}

// Retrieve implements credentials.Provider.
func (p *provider) Retrieve() (credentials.Value, error) { return p.RetrieveWithCredContext(nil) }

// IsExpired implements credentials.Provider.
func (p *provider) IsExpired() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !time.Now().Before(p.renewAt)
}

// RetrieveWithCredContext implements credentials.Provider.
func (p *provider) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	// Shorter than a request's, so that the error names who was silent.
	patience := p.options.patience * 3 / 4
	ctx, cancel := context.WithTimeoutCause(p.life, patience, silent(patience))
	defer cancel()
	type result struct {
		value credentials.Value
		err   error
	}
	done := make(chan result, 1)
	select {
	case p.looking <- struct{}{}:
		go func() { // a profile's credential_process heeds no context
			value, err := p.find(ctx)
			<-p.looking
			done <- result{value, err}
		}()
	case <-ctx.Done():
	}
	var r result
	select {
	case r = <-done:
	case <-ctx.Done():
		r.err = context.Cause(ctx)
	}
	if errors.Is(r.err, errNoCredentials) {
		return r.value, r.err
	} else if r.err != nil {
		return r.value, fmt.Errorf("no credentials from %s: %s", p.origin(), p.hide(r.err.Error()))
	}
	p.remember(r.value.SecretAccessKey, r.value.SessionToken)
	life := time.Minute // so a file with new keys needs no restart
	if !r.value.Expiration.IsZero() {
		life = time.Until(r.value.Expiration) / 2
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.renewAt = time.Now().Add(life)
	return r.value, nil
}

var errNoCredentials = errors.New("no credentials for S3: set AWS_ACCESS_KEY_ID and " +
	"AWS_SECRET_ACCESS_KEY, or AWS_SHARED_CREDENTIALS_FILE, or AWS_WEB_IDENTITY_TOKEN_FILE and " +
	"AWS_ROLE_ARN. The role of a machine or a container is asked for only with " +
	"--backup-metadata-credentials (detcdutl: --metadata-credentials)")

func (p *provider) find(ctx context.Context) (credentials.Value, error) {
	cc := &credentials.CredContext{Context: ctx, Client: &http.Client{Transport: p.transport}}

	p.lookAt("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	v, err := new(credentials.EnvAWS).RetrieveWithCredContext(cc)
	if (v.AccessKeyID == "") != (v.SecretAccessKey == "") {
		return v, errors.New("only one of the two is set")
	} else if v.AccessKeyID != "" {
		return v, err
	}

	if file := os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"); file != "" {
		p.lookAt("the web identity in AWS_WEB_IDENTITY_TOKEN_FILE")
		token, err := os.ReadFile(file)
		if err != nil {
			return v, err
		}
		p.remember(strings.TrimSpace(string(token)))
		// With this variable set, it asks STS and nobody else.
		sts := credentials.IAM{Region: p.region,
			Endpoint: cmp.Or(os.Getenv("AWS_ENDPOINT_URL_STS"), os.Getenv("AWS_ENDPOINT_URL"))}
		return sts.RetrieveWithCredContext(cc)
	}

	profile := os.Getenv("AWS_PROFILE")
	p.lookAt(fmt.Sprintf("the profile %q in AWS's shared files", cmp.Or(profile, "default")))
	v, err = new(credentials.FileAWSCredentials).RetrieveWithCredContext(cc)
	_, homeless := os.UserHomeDir()
	switch {
	case err == nil && v.AccessKeyID != "":
		return v, nil
	case err == nil && profile != "":
		return v, errors.New("it has no keys")
	case err == nil:
	case profile != "", !errors.Is(err, fs.ErrNotExist) && !noSection(err) &&
		(homeless == nil || err.Error() != homeless.Error()):
		// What follows a colon may be a line of the file.
		if _, ofFile := errors.AsType[*fs.PathError](err); !ofFile {
			what, _, _ := strings.Cut(err.Error(), ": ")
			err = errors.New(what)
		}
		return v, err
	}

	if !p.options.MetadataCredentials {
		return v, errNoCredentials
	}
	p.lookAt("the cloud's metadata address")
	cc.Client = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}} // by no proxy
	return new(credentials.IAM).RetrieveWithCredContext(cc)
}

// noSection says that the files lack the profile. Their parser has no type for that.
func noSection(err error) bool { return strings.HasSuffix(err.Error(), `" does not exist`) }

func (p *provider) lookAt(from string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.from = from
}

// origin says where the credentials were last looked for.
func (p *provider) origin() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.from
}

func (p *provider) remember(secrets ...string) {
	const most = 8
	p.mu.Lock()
	defer p.mu.Unlock()
	p.secrets = append(p.secrets, secrets...)
	p.secrets = p.secrets[max(0, len(p.secrets)-most):]
}

// hide takes the secrets out of what a server has said, also where that is cut within one.
func (p *provider) hide(text string) string {
	const least = 8 // to hide a shorter one within words would tell it
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, secret := range p.secrets {
		if len(secret) < least {
			continue
		}
		text = strings.ReplaceAll(text, secret, "(secret)")
		if before, _, cut := strings.Cut(text, secret[:min(len(secret), 2*least)]); cut {
			text = before + "(secret)"
		}
	}
	return text
}
