package server

import (
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/node/boot"
)

// What tests of whole members ask of package boot.

const identityName = boot.IdentityName

func initialMembers(c *config.Member) (boot.Identity, error) {
	return BootFlags(c).InitialMembers()
}
