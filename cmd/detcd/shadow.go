package main

import (
	"errors"

	"github.com/detcd/detcd/cmd/internal/parse"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/server"
)

// validateFollow rejects invalid --follow flags, lest an ordinary cluster be mistaken for a shadow.
// It runs before the arguments are logged, as a rejected value may contain a password.
func (o options) validateFollow(cfg *config.Member) error {
	if cfg.FollowCompare == 0 {
		return errors.New("--follow-compare-interval is 0, but hash comparison cannot be " +
			"disabled: set a duration such as 10m")
	}
	return server.CheckFollow(cfg)
}

// followURLs returns the endpoints of --follow as URLs.
func (o options) followURLs() (urls []string) {
	secure := o.getString("follow-cacert") != "" || o.getString("follow-cert") != ""
	for _, endpoint := range o.getList("follow") {
		urls = append(urls, parse.Endpoint(endpoint, secure))
	}
	return urls
}
