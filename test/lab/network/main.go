// The internet of the lab (../lab.ts): the wire between all hosts, the servers of a DHT, and delegated routers.
// It runs on one host of the test bed, and answers the questions of tests on a Unix socket.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"strings"
)

func main() {
	count := flag.Int("servers", 100, "the number of DHT servers, with the dead ones")
	seed := flag.Uint64("seed", 1, "decides the keys, delays, faults and routing tables of the servers")
	device := flag.String("device", "wire", "the TUN device to which the kernel routes all packets")
	socket := flag.String("socket", "lab.sock", "the Unix socket for tests")
	bootstrap := flag.String("read", "", "run no servers, but find the CIDs in the arguments through these bootstrap nodes, with commas between them")
	flag.Parse()
	if *bootstrap != "" {
		readAll(strings.Split(*bootstrap, ","), flag.Args())
		return
	}
	if *count < minServers || *count > maxServers {
		log.Fatalf("-servers must be from %d to %d, not %d", minServers, maxServers, *count)
	}

	seen := newObservations()
	wire := must(openWire(*device, seen))
	servers := startServers(*count, *seed, wire, seen)
	routers := startRouters(wire, seen)

	control := http.NewServeMux()
	answer := func(pattern string, handle func(argument string) (any, error)) {
		control.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			result, err := handle(r.PathValue("argument"))
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
			json.NewEncoder(w).Encode(result)
		})
	}
	answerForHost := func(pattern string, handle func(netip.Addr) any) {
		answer(pattern, func(text string) (any, error) {
			address, err := netip.ParseAddr(text)
			if err != nil {
				return nil, err
			}
			return handle(address), nil
		})
	}
	answer("/world", func(string) (any, error) { return map[string]any{"servers": servers, "routers": routers}, nil })
	answer("/providers/{argument}", func(cid string) (any, error) { return providersOf(servers, cid) })
	answer("/name/{argument}", func(name string) (any, error) { return holdersOfName(servers, name) })
	answerForHost("/traffic/{argument}", func(host netip.Addr) any { return seen.trafficOf(host) })
	answer("/neighbours/{argument}", func(id string) (any, error) { return neighboursOf(servers, id) })
	answerForHost("/looked-up/{argument}", func(host netip.Addr) any { return seen.lookedUpBy(host) })
	answerForHost("/cut/{argument}", func(host netip.Addr) any { wire.setCut(host, true); return nil })
	answerForHost("/restore/{argument}", func(host netip.Addr) any { wire.setCut(host, false); return nil })

	listener := must(net.Listen("unix", *socket))
	fmt.Println("The lab is ready")
	log.Fatal(http.Serve(listener, control))
}

// startRouters returns the URL of each kind of delegated router. None of them knows a provider or a name.
func startRouters(wire *wire, seen *observations) map[string]string {
	handlers := map[string]http.HandlerFunc{
		"87.250.0.1": func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodPut {
				http.NotFound(w, r)
			}
		},
		"87.251.0.1": func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
	}
	for address, handle := range handlers {
		listener := must(net.Listen("tcp", address+":80"))
		go http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			seen.note(netip.MustParseAddrPort(r.RemoteAddr).Addr(), func(t *traffic) { t.RouterRequests++ })
			io.Copy(io.Discard, r.Body)
			handle(w, r)
		}))
	}
	wire.setCut(netip.MustParseAddr("87.252.0.1"), true)
	return map[string]string{"empty": "http://87.250.0.1", "hanging": "http://87.251.0.1", "dead": "http://87.252.0.1"}
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
