package runbook

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// attemptTimeout bounds a request that is retried if it fails.
const attemptTimeout = 3 * time.Second

// jsonClient calls the JSON API as one user. It uses no proxy and, unlike clientv3, hides no
// failure by a retry, except that it logs in when a member asks for it.
type jsonClient struct {
	http  http.Client
	user  string
	token atomic.Value
}

func (s *Site) newJSONClient(user string) *jsonClient {
	tls, err := transport.TLSInfo{TrustedCAFile: s.ca.File}.ClientConfig()
	s.must(err)
	c := &jsonClient{user: user}
	c.http.Transport = &http.Transport{TLSClientConfig: tls}
	c.token.Store("")
	s.T.Cleanup(c.http.CloseIdleConnections)
	return c
}

// post makes a call that does not wait for other clients.
func (c *jsonClient) post(svc *Service, path string, in, out proto.Message) error {
	ctx, cancel := context.WithTimeout(svc.Machine.site.ctx, attemptTimeout)
	defer cancel()
	return c.call(ctx, svc, path, in, out)
}

var needsLogin = regexp.MustCompile("user name is empty|invalid auth token|revision .* is old")

func (c *jsonClient) call(ctx context.Context, svc *Service, path string,
	in, out proto.Message) error {
	err := c.send(ctx, svc, path, in, out)
	if err == nil || !needsLogin.MatchString(err.Error()) {
		return err
	}
	if err := c.login(svc); err != nil {
		return err
	}
	return c.send(ctx, svc, path, in, out)
}

const loginPath = "auth/authenticate"

func (c *jsonClient) login(svc *Service) error {
	ctx, cancel := context.WithTimeout(svc.Machine.site.ctx, attemptTimeout)
	defer cancel()
	var out pb.AuthenticateResponse
	err := c.send(ctx, svc, loginPath, &pb.AuthenticateRequest{Name: c.user, Password: password},
		&out)
	if err == nil {
		c.token.Store(out.Token)
	}
	return err
}

func (c *jsonClient) send(ctx context.Context, svc *Service, path string,
	in, out proto.Message) error {
	body, err := protojson.Marshal(in)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, svc.ClientURL()+"/v3/"+path,
		bytes.NewReader(body))
	if err != nil {
		return err
	}
	if token := c.token.Load().(string); token != "" && path != loginPath {
		request.Header.Set("Authorization", token)
	}
	r, err := c.http.Do(request)
	if err != nil {
		return fmt.Errorf("%v: %w", svc, err)
	}
	defer r.Body.Close()
	body, err = io.ReadAll(r.Body)
	if err != nil || r.StatusCode != http.StatusOK {
		return fmt.Errorf("%v: %s: %s %v", svc, path, body, err)
	}
	return protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(body, out)
}
