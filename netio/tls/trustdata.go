package tls

import (
	"encoding/asn1"
	"fmt"
	"slices"
)

// Extended key usages (RFC 5280, section 4.2.1.12).
var (
	anyExtKeyUsage = asn1.ObjectIdentifier{2, 5, 29, 37, 0}
	serverAuth     = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 1}
	clientAuth     = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 2}
)

// trustData is OpenSSL's X509_CERT_AUX, which follows the certificate in a TRUSTED CERTIFICATE
// block. System bundles in this format also contain distrusted CAs, so it must be honoured. Later
// fields, such as an alias, are ignored.
type trustData struct {
	Trusted  []asn1.ObjectIdentifier `asn1:"optional"`
	Rejected []asn1.ObjectIdentifier `asn1:"optional,tag:0"`
}

// cutTrustData splits a certificate from its optional trust data.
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

// allows reports whether the CA is trusted for usage. As in OpenSSL, usage must not be rejected,
// and must be in Trusted if that is present.
func (t trustData) allows(usage asn1.ObjectIdentifier) bool {
	contains := func(list []asn1.ObjectIdentifier) bool {
		return slices.ContainsFunc(list, func(o asn1.ObjectIdentifier) bool { return o.Equal(usage) || o.Equal(anyExtKeyUsage) })
	}
	return !contains(t.Rejected) && (t.Trusted == nil || contains(t.Trusted))
}
