// One DHT server with the services of a public Kubo: the Amino DHT, identify, ping, and both versions of AutoNAT.
// It is put together from the parts of go-libp2p, because libp2p.New would also compile QUIC, WebRTC and WebTransport.

package main

import (
	"context"
	"crypto/rand"
	"net"
	"net/netip"

	dht "github.com/libp2p/go-libp2p-kad-dht"
	pb "github.com/libp2p/go-libp2p-kad-dht/pb"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/p2p/host/autonat"
	basichost "github.com/libp2p/go-libp2p/p2p/host/basic"
	blankhost "github.com/libp2p/go-libp2p/p2p/host/blank"
	"github.com/libp2p/go-libp2p/p2p/host/eventbus"
	"github.com/libp2p/go-libp2p/p2p/host/peerstore/pstoremem"
	"github.com/libp2p/go-libp2p/p2p/muxer/yamux"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	"github.com/libp2p/go-libp2p/p2p/net/upgrader"
	"github.com/libp2p/go-libp2p/p2p/protocol/autonatv2"
	"github.com/libp2p/go-libp2p/p2p/security/noise"
	tls "github.com/libp2p/go-libp2p/p2p/security/tls"
	"github.com/libp2p/go-libp2p/p2p/transport/tcp"
	"github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

func (s *server) start(seen *observations) {
	bus := eventbus.NewBus()
	own := s.newSwarm(s.key, bus)
	own.Notify(&network.NotifyBundle{
		ConnectedF: func(_ network.Network, c network.Conn) {
			seen.note(remoteAddress(c), func(t *traffic) { t.Connections++; t.OpenConnections++ })
		},
		DisconnectedF: func(_ network.Network, c network.Conn) {
			seen.note(remoteAddress(c), func(t *traffic) { t.OpenConnections-- })
		},
	})
	host := must(basichost.NewHost(own, &basichost.HostOpts{EventBus: bus, EnablePing: true, UserAgent: "quorate-lab"}))
	check(own.Listen(s.Multiaddr))
	host.Start()

	// As in go-libp2p, each version of AutoNAT dials back with an identity of its own.
	must(autonat.New(host, autonat.EnableService(s.newDialer()), autonat.WithReachability(network.ReachabilityPublic)))
	check(must(autonatv2.New(blankhost.NewBlankHost(s.newDialer()))).Start(host))

	s.dht = must(dht.New(context.Background(), host,
		dht.Mode(dht.ModeServer),
		dht.DisableAutoRefresh(),
		dht.QueryFilter(dht.PublicQueryFilter),
		dht.RoutingTableFilter(dht.PublicRoutingTableFilter),
		dht.AddressFilter(func(all []multiaddr.Multiaddr) []multiaddr.Multiaddr {
			return multiaddr.FilterAddrs(all, manet.IsPublicAddr)
		}),
		dht.OnRequestHook(func(_ context.Context, stream network.Stream, request *pb.Message) {
			kind, key := request.GetType(), string(request.GetKey())
			if kind == pb.Message_ADD_PROVIDER || kind == pb.Message_PUT_VALUE || key == string(stream.Conn().RemotePeer()) {
				s.records.Store(key, true)
			}
			seen.note(remoteAddress(stream.Conn()), func(t *traffic) {
				t.Requests[kind.String()]++
				if kind == pb.Message_ADD_PROVIDER {
					t.keys[key] = true
				}
				if kind == pb.Message_GET_PROVIDERS {
					t.questions[key]++
				}
			})
		}),
	))
}

func (s *server) newDialer() *swarm.Swarm {
	key, _, err := crypto.GenerateEd25519Key(rand.Reader)
	check(err)
	return s.newSwarm(key, eventbus.NewBus())
}

// newSwarm speaks TCP with TLS or Noise, and Yamux. It dials from the address of the server.
func (s *server) newSwarm(key crypto.PrivKey, bus event.Bus) *swarm.Swarm {
	id := must(peer.IDFromPrivateKey(key))
	peers := must(pstoremem.NewPeerstore())
	check(peers.AddPrivKey(id, key))
	check(peers.AddPubKey(id, key.GetPublic()))
	muxers := []upgrader.StreamMuxer{{ID: yamux.ID, Muxer: yamux.DefaultTransport}}
	security := []sec.SecureTransport{must(tls.New(tls.ID, key, muxers)), must(noise.New(noise.ID, key, muxers))}
	dialer := tcp.WithDialerForAddr(func(multiaddr.Multiaddr) (tcp.ContextDialer, error) {
		return &net.Dialer{LocalAddr: &net.TCPAddr{IP: s.address.AsSlice()}}, nil
	})
	created := must(swarm.NewSwarm(id, peers, bus))
	check(created.AddTransport(must(tcp.NewTCPTransport(must(upgrader.New(security, muxers, nil, nil, nil)), nil, nil, dialer))))
	return created
}

func remoteAddress(connection network.Conn) netip.Addr {
	address, _ := netip.AddrFromSlice(must(manet.ToIP(connection.RemoteMultiaddr())))
	return address.Unmap()
}
