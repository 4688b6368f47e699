// Finds the providers of CIDs as a program on go-libp2p does, and connects to them. It runs on a host of its own.

package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	dht "github.com/libp2p/go-libp2p-kad-dht"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	basichost "github.com/libp2p/go-libp2p/p2p/host/basic"
	"github.com/libp2p/go-libp2p/p2p/host/eventbus"
	routedhost "github.com/libp2p/go-libp2p/p2p/host/routed"
)

const (
	concurrentReaders = 25
	readLimit         = time.Minute
)

// readAll prints the reason for each CID that has not led to a connection, as JSON.
func readAll(bootstrap []string, cids []string) {
	failures := map[string]string{}
	var mutex sync.Mutex
	var readers sync.WaitGroup
	slots := make(chan bool, concurrentReaders)
	for _, text := range cids {
		slots <- true
		readers.Go(func() {
			defer func() { <-slots }()
			if err := read(bootstrap, must(cid.Decode(text))); err != nil {
				mutex.Lock()
				defer mutex.Unlock()
				failures[text] = err.Error()
			}
		})
	}
	readers.Wait()
	check(json.NewEncoder(os.Stdout).Encode(failures))
}

// read uses a new client for each CID, because one that has met the provider needs no lookup of its address.
func read(bootstrap []string, content cid.Cid) error {
	start := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), readLimit)
	defer cancel()
	key, _, err := crypto.GenerateEd25519Key(rand.Reader)
	check(err)
	bus := eventbus.NewBus()
	host := must(basichost.NewHost((&server{}).newSwarm(key, bus), &basichost.HostOpts{EventBus: bus}))
	defer host.Close()
	host.Start()
	client := must(dht.New(ctx, host, dht.Mode(dht.ModeClient), dht.DisableAutoRefresh(), dht.QueryFilter(dht.PublicQueryFilter)))
	defer client.Close()
	for _, address := range bootstrap {
		go host.Connect(ctx, *must(peer.AddrInfoFromString(address)))
	}
	for client.RoutingTable().Size() == 0 && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}

	// As in Kubo, the first record decides. The routed host looks up the addresses if they are missing or do not work.
	search, endSearch := context.WithCancel(ctx)
	provider, isFound := <-client.FindProvidersAsync(search, content, 1)
	endSearch()
	if !isFound {
		return errors.New("no provider was found")
	}
	if err := routedhost.Wrap(host, client).Connect(ctx, provider); err != nil {
		// The library also reports "not found" if the time has run out, or if the provider has not accepted the connection.
		addresses := host.Peerstore().Addrs(provider.ID)
		return fmt.Errorf("after %.0f s, the provider was not reached at %v: %w", time.Since(start).Seconds(), addresses, err)
	}
	return nil
}
