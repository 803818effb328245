package tls

import (
	"encoding/asn1"
	"fmt"
	"slices"
)

// What an authority may vouch for (RFC 5280, section 4.2.1.12).
var (
	anyExtKeyUsage = asn1.ObjectIdentifier{2, 5, 29, 37, 0}
	serverAuth     = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 1}
	clientAuth     = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 2}
)

// trustData is what OpenSSL writes behind a certificate in a block TRUSTED CERTIFICATE,
// X509_CERT_AUX. Systems keep authorities in such files together with those that they have ceased
// to trust, so what it says must count. More follows in the file, such as a name for people.
type trustData struct {
	Trusted  []asn1.ObjectIdentifier `asn1:"optional"`
	Rejected []asn1.ObjectIdentifier `asn1:"optional,tag:0"`
}

// cutTrustData parts a certificate from its trust data. There may be none.
func cutTrustData(der []byte) (certificate []byte, trust trustData, err error) {
	var raw asn1.RawValue
	rest, err := asn1.Unmarshal(der, &raw)
	if err == nil && len(rest) > 0 {
		_, err = asn1.Unmarshal(rest, &trust)
	}
	if err != nil {
		return nil, trust, fmt.Errorf("failed to parse a trusted CA certificate: %w", err)
	}
	return raw.FullBytes, trust, nil
}

// allows judges as OpenSSL does: what is rejected is out, and where uses are named only those are
// in.
func (t trustData) allows(usage asn1.ObjectIdentifier) bool {
	contains := func(list []asn1.ObjectIdentifier) bool {
		return slices.ContainsFunc(list, func(o asn1.ObjectIdentifier) bool { return o.Equal(usage) || o.Equal(anyExtKeyUsage) })
	}
	return !contains(t.Rejected) && (t.Trusted == nil || contains(t.Trusted))
}
