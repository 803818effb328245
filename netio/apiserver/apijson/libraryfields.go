package apijson

import (
	"bytes"
	"encoding/json/jsontext"
	"io"
	"slices"
)

// libraryFields are not part of the API, but client libraries add them to requests. Their users
// cannot remove them, and they ask for nothing.
var libraryFields = []string{
	"php-etcd-client", // etcd-php and its forks, as PHP encodes an empty object as []
	"retry_auth",      // Perl's Net::Etcd, in every message
}

// withoutLibraryFields removes libraryFields at any depth. It returns invalid JSON unchanged.
func withoutLibraryFields(text []byte) []byte {
	occurs := func(name string) bool { return bytes.Contains(text, []byte(name)) }
	if !slices.ContainsFunc(libraryFields, occurs) {
		return text
	}
	var rest bytes.Buffer
	duplicates := jsontext.AllowDuplicateNames(true) // protojson refuses them
	d := jsontext.NewDecoder(bytes.NewBuffer(text), duplicates)
	e := jsontext.NewEncoder(&rest, duplicates)
	for {
		token, err := d.ReadToken()
		parent, position := d.StackIndex(d.StackDepth())
		isName := parent == '{' && position%2 == 1 && token.Kind() == '"'
		switch {
		case err == io.EOF:
			return rest.Bytes()
		case err != nil:
		case isName && slices.Contains(libraryFields, token.String()):
			err = d.SkipValue()
		default:
			err = e.WriteToken(token)
		}
		if err != nil {
			return text
		}
	}
}
