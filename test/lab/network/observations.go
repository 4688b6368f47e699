// Counts what each host of the lab has caused, by its public address.

package main

import (
	"encoding/hex"
	"maps"
	"net/netip"
	"sync"
)

// traffic is described by the interface Traffic in ../lab.ts.
type traffic struct {
	Dials           int            `json:"dials"`
	Connections     int            `json:"connections"`
	OpenConnections int            `json:"openConnections"`
	Requests        map[string]int `json:"requests"`
	AnnouncedKeys   int            `json:"announcedKeys"`
	RouterRequests  int            `json:"routerRequests"`
	keys            map[string]bool
	// For each key, the number of requests for its providers.
	questions map[string]int
}

type observations struct {
	mutex sync.Mutex
	hosts map[netip.Addr]*traffic
}

func newObservations() *observations {
	return &observations{hosts: map[netip.Addr]*traffic{}}
}

func (o *observations) note(host netip.Addr, change func(*traffic)) {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	if o.hosts[host] == nil {
		o.hosts[host] = &traffic{Requests: map[string]int{}, keys: map[string]bool{}, questions: map[string]int{}}
	}
	change(o.hosts[host])
}

func (o *observations) trafficOf(host netip.Addr) (copied traffic) {
	o.note(host, func(t *traffic) {
		copied = *t
		copied.Requests = maps.Clone(t.Requests)
		copied.AnnouncedKeys = len(t.keys)
	})
	return copied
}

// lookedUpBy returns the multihashes whose providers the host has looked up. The few requests that confirm a batch of records do not count.
func (o *observations) lookedUpBy(host netip.Addr) []string {
	keys := []string{}
	o.note(host, func(t *traffic) {
		for key, count := range t.questions {
			if count > 5 {
				keys = append(keys, hex.EncodeToString([]byte(key)))
			}
		}
	})
	return keys
}
