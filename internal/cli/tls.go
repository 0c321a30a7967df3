package cli

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"time"
)

// Environment variables with the files for TLS, for users who give no flag. REDLOCK_KEY would look
// like REDLOCK_KEYS.
const (
	envCACert = "REDLOCK_TLS_CACERT"
	envCert   = "REDLOCK_TLS_CERT"
	envKey    = "REDLOCK_TLS_KEY"

	// For errors.
	caCertSource = "--cacert (or " + envCACert + ")"
	certSource   = "--cert (or " + envCert + ")"
	keySource    = "--key (or " + envKey + ")"
)

// TLSFiles are the PEM files for rediss:// nodes. Each may be empty.
type TLSFiles struct {
	CACert    string // instead of the system's authorities
	Cert, Key string // of this client
}

// source says where the first of the files comes from.
func (f TLSFiles) source() string {
	switch {
	case f.CACert != "":
		return caCertSource
	case f.Cert != "":
		return certSource
	}
	return keySource
}

// load reads the files.
func (f TLSFiles) load() (*tls.Config, error) {
	// 1. Whom to trust.
	c := &tls.Config{}
	if f.CACert != "" {
		authorities, err := readCertificates(f.CACert)
		if err != nil {
			return nil, Usagef("%s: %v", caCertSource, err)
		}
		c.RootCAs = x509.NewCertPool()
		for _, a := range authorities {
			c.RootCAs.AddCert(a)
		}
	}

	// 2. Who we are.
	if f.Cert == "" && f.Key == "" {
		return c, nil
	}
	if f.Cert == "" || f.Key == "" {
		return nil, Usagef("a client certificate and its key belong together: give both %s and %s", certSource, keySource)
	}
	chain, err := readCertificates(f.Cert)
	if err != nil {
		return nil, Usagef("%s: %v", certSource, err)
	}
	if end := chain[0].NotAfter; time.Now().After(end) {
		return nil, Usagef("%s: the certificate in %s expired on %s: get a new one", certSource, f.Cert, end.Format(time.DateOnly))
	}
	key, err := readFile(f.Key)
	if err != nil {
		return nil, Usagef("%s: %v", keySource, err)
	}
	if bytes.Contains(key, []byte("ENCRYPTED")) {
		return nil, Usagef("%s: the key in %s has a passphrase: write it without one, as openssl pkey does", keySource, f.Key)
	}
	var certs []byte
	for _, c := range chain { // the file may be a pipe, which can be read only once
		certs = append(certs, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	pair, err := tls.X509KeyPair(certs, key)
	if err != nil {
		return nil, Usagef("%s: %s is not the key of the certificate in %s: %s", keySource, f.Key, f.Cert,
			strings.TrimPrefix(err.Error(), "tls: "))
	}
	c.Certificates = []tls.Certificate{pair}
	return c, nil
}

// readCertificates returns the certificates of a PEM file. The standard library would skip those
// that are cut off.
func readCertificates(path string) (all []*x509.Certificate, err error) {
	text, err := readFile(path)
	if err != nil {
		return nil, err
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue // a key may stand in the same file
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("a certificate in %s is damaged: %w", path, err)
		}
		all = append(all, c)
	}
	switch begun := bytes.Count(text, []byte("-----BEGIN CERTIFICATE-----")); {
	case begun == 0:
		return nil, fmt.Errorf("%s has no certificate: give a PEM file with the line -----BEGIN CERTIFICATE-----", path)
	case begun != len(all):
		return nil, fmt.Errorf("a certificate in %s is cut off: copy the whole file", path)
	}
	return all, nil
}
