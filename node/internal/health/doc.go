// Package health decides whether a member can serve clients.
package health
