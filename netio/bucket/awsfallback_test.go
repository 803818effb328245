package bucket

import (
	"testing"

	"github.com/detcd/detcd/netio/bucket/buckettest"
)

func TestS3_CredentialsWorkBesideSettingsThatTheSDKRejects(t *testing.T) {
	keys := []string{"AWS_ACCESS_KEY_ID=of-env", "AWS_SECRET_ACCESS_KEY=" + secret}
	web := []string{"AWS_WEB_IDENTITY_TOKEN_FILE=" + file(t, secret), "AWS_ROLE_ARN=role"}
	shared := []string{"AWS_SHARED_CREDENTIALS_FILE=" + file(t, "[default]\n"+fileKeys)}
	ofEnv := map[string][]string{"of-env": keys, "of-sts": web}
	all := map[string][]string{"of-env": keys, "of-sts": web, "of-file": shared}
	for name, c := range map[string]struct {
		config  string
		env     []string
		sources map[string][]string // by the key that signs
	}{
		"missing profile":     {env: []string{"AWS_PROFILE=p"}, sources: ofEnv},
		"missing source":      {config: role + "source_profile = p", sources: ofEnv},
		"retry mode":          {config: "[default]\nretry_mode = legacy", sources: all},
		"retry mode variable": {env: []string{"AWS_RETRY_MODE=legacy"}, sources: all},
	} {
		for key, source := range c.sources {
			t.Run(name+"/"+key, func(t *testing.T) {
				serveKey(t, key)
				useProfile(t, c.config)
				buckettest.Setenv(t, c.env...)
				buckettest.Setenv(t, source...)
				roundTrip(t, open(t, s3URL, Options{}))
			})
		}
	}
}

// Resolving the destination sends no request.
func TestAWSConfig_ARejectedProfilesEndpointIsNotReplacedByAmazons(t *testing.T) {
	serveKey(t, "")
	useProfile(t, "[default]\nretry_mode = legacy\nendpoint_url = http://s3.test\n"+fileKeys)
	t.Setenv("AWS_ENDPOINT_URL", "")
	_, err := open(t, s3URL, Options{}).store.(*s3Store).sessions.load(nil)
	wantError(t, err, "retry_mode")
}
