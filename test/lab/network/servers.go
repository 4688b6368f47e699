// The population of the DHT: which servers exist, which of them fail, and which know each other. The seed decides all of it.

package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	dht "github.com/libp2p/go-libp2p-kad-dht"
	"github.com/libp2p/go-libp2p-kad-dht/amino"
	kbucket "github.com/libp2p/go-libp2p-kbucket"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/peerstore"
	"github.com/multiformats/go-multiaddr"
)

const (
	minServers = 30
	// Each server has a /16 of its own from 80.0.0.0 to 99.249.0.0, because Kubo takes only a few peers from one /16.
	maxServers = 5000
)

type server struct {
	Kind      string              `json:"kind"`
	ID        peer.ID             `json:"id"`
	Multiaddr multiaddr.Multiaddr `json:"multiaddr"`
	address   netip.Addr
	key       crypto.PrivKey
	position  kbucket.ID
	// It is nil for a dead server.
	dht *dht.IpfsDHT
	// The keys of the records that it was sent, and the IDs of the peers that have asked it about themselves.
	records sync.Map
}

// kindOf makes 6 of 30 servers dead, 4 slow, and lets 3 come and go.
func kindOf(index int) string {
	switch at := index % 30; {
	case at < 17:
		return "good"
	case at < 20:
		return "churning"
	case at < 24:
		return "slow"
	default:
		return "dead"
	}
}

func startServers(count int, seed uint64, wire *wire, seen *observations) []*server {
	var fullSeed [32]byte
	binary.BigEndian.PutUint64(fullSeed[:], seed)
	source := rand.NewChaCha8(fullSeed)
	random := rand.New(source)
	between := func(least, most int, unit time.Duration) time.Duration {
		return time.Duration(least+random.IntN(most-least+1)) * unit
	}

	servers := make([]*server, count)
	for index := range servers {
		key, _, err := crypto.GenerateEd25519Key(source)
		check(err)
		s := &server{Kind: kindOf(index), ID: must(peer.IDFromPrivateKey(key)), key: key}
		s.address = netip.AddrFrom4([4]byte{byte(80 + index/250), byte(index % 250), 0, 1})
		s.Multiaddr = multiaddr.StringCast(fmt.Sprintf("/ip4/%s/tcp/4001", s.address))
		s.position = kbucket.ConvertPeerID(s.ID)
		servers[index] = s
		if s.Kind == "dead" {
			wire.setCut(s.address, true)
			continue
		}
		s.start(seen)
		// With the delay of a host, these are round trips of 30 to 200 ms, and of 1 to 3 s.
		wire.setDelay(s.address, between(1, 18, 5*time.Millisecond))
		if s.Kind == "slow" {
			wire.setDelay(s.address, between(5, 15, 100*time.Millisecond))
		}
		if s.Kind == "churning" {
			go s.churn(wire, between(1, 120, time.Second), between(30, 120, time.Second), between(30, 120, time.Second))
		}
	}
	for _, s := range servers {
		if s.dht != nil {
			s.fillRoutingTable(servers, random)
		}
	}
	return servers
}

// churn lets the server vanish without closing its connections, and return with its records, again and again.
func (s *server) churn(wire *wire, first, away, present time.Duration) {
	for time.Sleep(first); ; time.Sleep(present) {
		wire.setCut(s.address, true)
		time.Sleep(away)
		for _, connection := range s.dht.Host().Network().Conns() {
			connection.Close()
		}
		wire.setCut(s.address, false)
	}
}

// fillRoutingTable gives each bucket a random choice of the servers that belong in it, also dead ones.
// The servers do not refresh their tables, so the dead stay in them, and an idle lab needs almost no processor time.
func (s *server) fillRoutingTable(servers []*server, random *rand.Rand) {
	var buckets [257]int
	for _, index := range random.Perm(len(servers)) {
		other := servers[index]
		bucket := kbucket.CommonPrefixLen(s.position, other.position)
		if other == s || buckets[bucket] == amino.DefaultBucketSize {
			continue
		}
		buckets[bucket]++
		s.dht.Host().Peerstore().AddAddr(other.ID, other.Multiaddr, peerstore.PermanentAddrTTL)
		must(s.dht.RoutingTable().TryAddPeer(other.ID, true, false))
	}
}

type providerRecord struct {
	Server     peer.ID               `json:"server"`
	Provider   peer.ID               `json:"provider"`
	Multiaddrs []multiaddr.Multiaddr `json:"multiaddrs"`
}

// providersOf reads the provider records of a CID from the store of each server.
func providersOf(servers []*server, text string) ([]providerRecord, error) {
	content, err := cid.Decode(text)
	if err != nil {
		return nil, err
	}
	records := []providerRecord{}
	for _, s := range servers {
		// Reading a store takes long, and tests ask often.
		if _, ok := s.records.Load(string(content.Hash())); !ok {
			continue
		}
		providers, err := s.dht.ProviderStore().GetProviders(context.Background(), content.Hash())
		if err != nil {
			return nil, err
		}
		for _, provider := range providers {
			records = append(records, providerRecord{s.ID, provider.ID, append([]multiaddr.Multiaddr{}, provider.Addrs...)})
		}
	}
	return records, nil
}

// neighbour is one of the servers that are closest to the ID of a peer.
type neighbour struct {
	Kind string `json:"kind"`
	// Whether the peer has looked up its own ID at this server.
	WasAsked bool `json:"wasAsked"`
	// The addresses of the peer that the server knows.
	Multiaddrs []multiaddr.Multiaddr `json:"multiaddrs"`
}

// neighboursOf reads the peer stores of the 20 closest servers, which refreshes nothing in them.
func neighboursOf(servers []*server, text string) ([]neighbour, error) {
	id, err := peer.Decode(text)
	if err != nil {
		return nil, err
	}
	position := kbucket.ConvertPeerID(id)
	sorted := slices.SortedFunc(slices.Values(servers), func(a, b *server) int {
		return slices.Compare(kbucket.Xor(a.position, position), kbucket.Xor(b.position, position))
	})
	neighbours := []neighbour{}
	for _, s := range sorted[:amino.DefaultBucketSize] {
		known := []multiaddr.Multiaddr{}
		if s.dht != nil {
			known = append(known, s.dht.Host().Peerstore().Addrs(id)...)
		}
		_, wasAsked := s.records.Load(string(id))
		neighbours = append(neighbours, neighbour{s.Kind, wasAsked, known})
	}
	return neighbours, nil
}

// holdersOfName returns the servers that were sent a record of an IPNS name.
func holdersOfName(servers []*server, text string) ([]peer.ID, error) {
	name, err := peer.Decode(text)
	if err != nil {
		return nil, err
	}
	holders := []peer.ID{}
	for _, s := range servers {
		if _, ok := s.records.Load("/ipns/" + string(name)); ok {
			holders = append(holders, s.ID)
		}
	}
	return holders, nil
}
