package tours

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"
	"time"

	dqlite "github.com/canonical/go-dqlite/v3"
	"github.com/canonical/go-dqlite/v3/app"
	"github.com/canonical/go-dqlite/v3/client"
)

func TestTransports(t *testing.T) {
	run(t, "a cluster works over TCP, and leaves nothing behind", leavesNothing(worksOver(plainNode)))
	run(t, "a cluster works over TLS, and leaves nothing behind", leavesNothing(worksOverTLS))
	run(t, "a cluster works over abstract sockets", worksOver(abstractNode))
	run(t, "a cluster works over IPv6", worksOverIPv6)
	run(t, "TLS admits only clients with a trusted certificate", strangersAreRefused)
	run(t, "a node stops while it dials a member that does not answer", dialsEndWithTheNode)
}

// worksOver returns a check that replicates a value to three such nodes, and replaces their leader.
func worksOver(newNode func(*visit) *embeddedNode) func(*visit) {
	return func(v *visit) {
		var cluster embeddedCluster
		for range 3 {
			cluster = v.grow(cluster, newNode(v))
		}
		equals(v.rolesAt(cluster[0]), []client.NodeRole{voter, voter, voter})
		v.exec(v.open(cluster[1]), "INSERT INTO t VALUES (?)", make([]byte, 300_000))
		v.transfer(cluster[0], cluster[2])
		cluster[0].stop()
		v.exec(v.open(cluster[2]), "INSERT INTO t VALUES (1)")
		equals(v.count(v.open(cluster[1])), 2)
		succeeds(must(cluster[1].Leader(v)).Close())
	}
}

func plainNode(v *visit) *embeddedNode {
	return v.newNode(newAddress(loopback))
}

func abstractNode(v *visit) *embeddedNode {
	return v.newNode("@tour-" + rand.Text())
}

func worksOverIPv6(v *visit) {
	listener, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		v.skip("the node has no IPv6")
		return
	}
	listener.Close()
	worksOver(func(v *visit) *embeddedNode { return v.newNode(newAddress("::1")) })(v)
}

// newTLS returns the settings of a cluster whose members share a new certificate.
func newTLS() (listen, dial *tls.Config) {
	public, private, err := ed25519.GenerateKey(nil)
	succeeds(err)
	template := &x509.Certificate{
		DNSNames:    []string{"tour.test"},
		IPAddresses: []net.IP{net.ParseIP(loopback)},
		NotAfter:    time.Now().Add(time.Hour),
	}
	encoded := must(x509.CreateCertificate(rand.Reader, template, template, public, private))
	trusted := x509.NewCertPool()
	trusted.AddCert(must(x509.ParseCertificate(encoded)))
	return app.SimpleTLSConfig(tls.Certificate{Certificate: [][]byte{encoded}, PrivateKey: private}, trusted)
}

// Without a server's name, the library must verify each peer's address. Other checks keep the name.
func worksOverTLS(v *visit) {
	listen, dial := newTLS()
	dial.ServerName = ""
	worksOver(func(v *visit) *embeddedNode { return v.newNode(newAddress(loopback), app.WithTLS(listen, dial)) })(v)
	equals(dial.ServerName, "")
}

func strangersAreRefused(v *visit) {
	listen, dial := newTLS()
	node := v.embed(1, app.WithTLS(listen, dial))[0]
	askLeader := func(dial client.DialFunc) error {
		own, err := client.New(v, node.address, client.WithDialFunc(dial))
		if err != nil {
			return err
		}
		defer own.Close()
		return errorOf(own.Leader(v))
	}
	with := func(config *tls.Config) client.DialFunc {
		return client.DialFuncWithTLS(client.DefaultDialFunc, config)
	}
	// A client that sends nothing must hold up neither the others nor the stop.
	silent := must(net.Dial("tcp", node.address))
	defer silent.Close()
	_, stranger := newTLS()
	refuses(askLeader(with(stranger)), "a server with another certificate")
	stranger.RootCAs = dial.RootCAs
	refuses(askLeader(with(stranger)), "another certificate")
	stranger.Certificates = nil
	refuses(askLeader(with(stranger)), "a client without a certificate")
	refuses(askLeader(client.DefaultDialFunc), "a client without TLS")
	succeeds(askLeader(with(dial)))
	node.stop()
	v.start(node)
	succeeds(askLeader(with(dial)))
}

func dialsEndWithTheNode(v *visit) {
	network, address := v.network(), newAddress(loopback)
	node := must(dqlite.New(dqlite.BootstrapID, address, v.newFolder(), dqlite.WithBindAddress(address), dqlite.WithDialFunc(network.dial)))
	succeeds(node.Start())
	succeeds(v.leaderOf([]string{address}).Add(v, client.NodeInfo{ID: strangerID, Address: unreachablePeer, Role: standBy}))
	v.eventually(func() { expect(network.dials.Load() > 0, "the leader does not dial its stand-by") })
	endsPromptly("the stop", func() { succeeds(node.Close()) })
}
