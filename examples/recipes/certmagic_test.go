package recipes

import (
	"context"
	"crypto/x509"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/caddyserver/certmagic"
	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// certmagic uses these if they are there.
var _ interface {
	certmagic.TryLocker
	certmagic.LockLeaseRenewer
} = (*CertmagicStorage)(nil)

// issuer counts the certificates that it issues.
type issuer struct{ issued atomic.Int32 }

func (i *issuer) IssuerKey() string { return "test" }

func (i *issuer) Issue(context.Context, *x509.CertificateRequest) (*certmagic.IssuedCertificate, error) {
	i.issued.Add(1)
	time.Sleep(200 * time.Millisecond) // as long as a quick authority takes
	return &certmagic.IssuedCertificate{Certificate: []byte("a certificate")}, nil
}

func TestOneCertmagicProcessOfSeveralGetsTheCertificate(t *testing.T) {
	t.Parallel()
	dir, authority := t.TempDir(), &issuer{}
	onAll(t, newHosts(t), func(pool *redlock.Pool) error {
		var config *certmagic.Config
		cache := certmagic.NewCache(certmagic.CacheOptions{
			GetConfigForCert: func(certmagic.Certificate) (*certmagic.Config, error) { return config, nil },
		})
		defer cache.Stop()
		config = certmagic.New(cache, certmagic.Config{
			Storage: &CertmagicStorage{Storage: &certmagic.FileStorage{Path: dir}, Pool: pool},
			Issuers: []certmagic.Issuer{authority},
		})
		return config.ObtainCertSync(t.Context(), "example.com")
	})
	require.Equal(t, int32(1), authority.issued.Load())
}

func TestACertmagicLockThatWasLostIsTakenAgainBeforeTheNextAttempt(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		lost := make(chan bool, 1)
		hosts := f.newHosts(redlock.WithMaxHold(2*time.Second), redlock.WithObserver(redlock.Observer{Lost: func(redlock.Event) { lost <- true }}))
		storage, other := &CertmagicStorage{Pool: hosts[0]}, &CertmagicStorage{Pool: hosts[1]}
		require.NoError(t, storage.Lock(t.Context(), "example.com"))
		<-lost

		require.NoError(t, storage.RenewLockLease(t.Context(), "example.com", time.Minute))
		locked, err := other.TryLock(t.Context(), "example.com")
		require.NoError(t, err)
		require.False(t, locked)

		require.NoError(t, storage.Unlock(t.Context(), "example.com"))
		locked, err = other.TryLock(t.Context(), "example.com")
		require.NoError(t, err)
		require.True(t, locked)
	})
}

// pickyIssuer refuses the first request of all, and each for bad.example.com.
type pickyIssuer struct {
	issuer
	asked atomic.Int32
}

func (i *pickyIssuer) Issue(ctx context.Context, request *x509.CertificateRequest) (*certmagic.IssuedCertificate, error) {
	if i.asked.Add(1) == 1 || request.DNSNames[0] == "bad.example.com" {
		return nil, errors.New("the authority refuses")
	}
	return i.issuer.Issue(ctx, request)
}

func TestARefusedCertificateIsReportedAndBlocksNoLaterOne(t *testing.T) {
	t.Parallel()
	var config *certmagic.Config
	cache := certmagic.NewCache(certmagic.CacheOptions{
		GetConfigForCert: func(certmagic.Certificate) (*certmagic.Config, error) { return config, nil },
	})
	defer cache.Stop()
	config = certmagic.New(cache, certmagic.Config{
		Storage: &CertmagicStorage{Storage: &certmagic.FileStorage{Path: t.TempDir()}, Pool: newHosts(t)[0]},
		Issuers: []certmagic.Issuer{&pickyIssuer{}},
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, name := range []string{"example.com", "bad.example.com", "bad.example.com"} {
		require.ErrorContains(t, config.ObtainCertSync(ctx, name), "the authority refuses", name)
	}
	require.NoError(t, config.ObtainCertSync(ctx, "example.com"))
}
