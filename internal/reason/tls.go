package reason

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"strings"
)

// Advice about TLS names the command's flag, and what a Go program sets instead.
const (
	// NoHandshake is for a handshake that times out. A port without TLS, a frozen server and a path
	// that drops the handshake's large packets all look like that.
	NoHandshake = noTLS + "; otherwise check the server, and whether the network drops large packets (MTU)"

	// GiveCA is for a server whose CA the system does not trust.
	GiveCA = "give --cacert the PEM file of its CA (or, in Go, set TLSConfig.RootCAs)"
	// GiveCert is for a server that wants a client certificate.
	GiveCert = "give --cert and --key (or, in Go, set TLSConfig.Certificates)"

	noTLS = "if its port has no TLS, use redis:// (or, in Go, no TLSConfig)"
)

// The alerts with which a server refuses a client (RFC 8446, section 6).
const (
	handshakeFailure       tls.AlertError = 40 // TLS 1.2 has no certificateRequired
	badCertificate         tls.AlertError = 42
	unsupportedCertificate tls.AlertError = 43
	certificateRevoked     tls.AlertError = 44
	certificateExpired     tls.AlertError = 45
	certificateUnknown     tls.AlertError = 46
	unknownCA              tls.AlertError = 48
	decryptError           tls.AlertError = 51 // the CA has the right name, but another key
	certificateRequired    tls.AlertError = 116
)

// WithTLSAdvice adds advice to the error of a connection on which the server has not replied yet,
// if TLS may be the cause. A hang-up remains one.
func WithTLSAdvice(err error, overTLS bool) error {
	if overTLS { // with TLS 1.3, a write may fail before the alert is read
		return explainNoReply(err, ": if it wants a client certificate, "+GiveCert)
	}
	return explainNoReply(err, ": if it wants TLS, use rediss:// (or, in Go, a TLSConfig)")
}

// OfKnownServer is WithTLSAdvice for a server that has replied to an earlier connection. Its
// hang-up is no sign of wrong TLS settings, so only a failed handshake gets advice.
func OfKnownServer(err error) error { return explainNoReply(err, "") }

func explainNoReply(err error, hangUpAdvice string) error {
	if explained := ExplainTLS(err); explained != nil {
		return explained
	}
	if !IsHangUp(err) || errors.As(err, new(HungUp)) {
		return err
	}
	return HungUp(Format("it hung up without a reply (%v)%s", err, hangUpAdvice))
}

// ExplainTLS returns the error of a failed handshake with what to do; nil for any other error.
func ExplainTLS(err error) error {
	var advice string
	var invalid x509.CertificateInvalidError
	var host x509.HostnameError
	switch {
	case errors.As(err, new(tls.RecordHeaderError)):
		advice = noTLS
	case errors.As(err, &host) && host.Certificate != nil && len(host.Certificate.DNSNames)+len(host.Certificate.IPAddresses) == 0:
		advice = "give it a certificate with its host name or IP address as a subjectAltName"
	case errors.As(err, &host):
		advice = "use a host name that its certificate has (or, in Go, set TLSConfig.ServerName)"
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		advice = "renew its certificate, or correct this machine's clock"
	case errors.As(err, new(*tls.CertificateVerificationError)), errors.As(err, new(x509.UnknownAuthorityError)):
		advice = GiveCA
	case isAlert(err, certificateRequired):
		advice = "it wants a client certificate, so " + GiveCert
	case isAlert(err, handshakeFailure):
		advice = "if it wants a client certificate, " + GiveCert
	case isAlert(err, badCertificate, unsupportedCertificate, certificateRevoked, certificateExpired,
		certificateUnknown, unknownCA, decryptError):
		advice = "it wants a valid client certificate from a CA that it trusts, so " + GiveCert
	default:
		return nil
	}
	return Rejected(Format("%v: %s", err, advice))
}

// isAlert goes by the text, because crypto/tls returns an AlertError only over QUIC.
func isAlert(err error, alerts ...tls.AlertError) bool {
	return err != nil && slices.ContainsFunc(alerts, func(a tls.AlertError) bool {
		return strings.HasSuffix(err.Error(), a.Error())
	})
}
