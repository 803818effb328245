package main

import (
	"errors"
	"strings"

	"github.com/detcd/detcd/cmd/internal/parse"
	"github.com/detcd/detcd/netio/server"
)

// validateFollow refuses flags that would leave somebody believing in a shadow that is none. It
// comes before the arguments are logged: what is refused may hold a password.
func (o options) validateFollow(cfg *server.Config) error {
	switch {
	case strings.Contains(cfg.FollowUser, ":"):
		return errors.New("--follow-user must not contain a password: use --follow-password-file")
	case cfg.FollowCompare == 0:
		return errors.New("--follow-compare-interval is 0, but hash comparison cannot be " +
			"disabled: set a duration such as 10m")
	}
	return server.CheckFollow(cfg)
}

// followURLs are the endpoints of --follow, as URLs.
func (o options) followURLs() (urls []string) {
	secure := o.getString("follow-cacert") != "" || o.getString("follow-cert") != ""
	for _, endpoint := range o.getList("follow") {
		urls = append(urls, parse.Endpoint(endpoint, secure))
	}
	return urls
}
