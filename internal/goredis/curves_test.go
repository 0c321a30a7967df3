package goredis

import (
	"crypto/tls"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAServerWithoutMLKEMGetsTheCheapestKeyShare(t *testing.T) {
	classical := []tls.CurveID{tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521}
	for name, c := range map[string]struct {
		server, client []tls.CurveID
		want           tls.CurveID
	}{
		"OpenSSL 3.0":           {server: classical, want: tls.X25519},
		"a server with ML-KEM":  {want: tls.X25519MLKEM768},
		"a server's own choice": {server: []tls.CurveID{tls.CurveP384}, want: tls.CurveP384},
		"a client's own choice": {client: []tls.CurveID{tls.CurveP384}, want: tls.CurveP384},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewUnstartedServer(nil)
			server.TLS = &tls.Config{CurvePreferences: c.server}
			server.StartTLS()
			defer server.Close()
			config := &tls.Config{InsecureSkipVerify: true, CurvePreferences: c.client}
			conn, err := Dialer(config)(t.Context(), "tcp", server.Listener.Addr().String())
			require.NoError(t, err)
			defer conn.Close()
			require.Equal(t, c.want, conn.(*tls.Conn).ConnectionState().CurveID)
			require.Equal(t, c.client, config.CurvePreferences, "the user's config has changed")
		})
	}
}
