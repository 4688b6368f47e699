// Delays and drops IP packets. The kernel routes each packet of the lab to a TUN device, and delivers it when this program writes it back.
// So a handshake of TCP takes a round trip, and a dead server is silent. That needs no netem, which some kernels lack.

package main

import (
	"bytes"
	"net/netip"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// The delay between the middle of the network and an address that has no delay of its own. Two such hosts have a round trip of 40 ms.
	hostDelay = 10 * time.Millisecond
	// struct virtio_net_hdr. With it, the kernel passes up to 64 KiB of a TCP stream as one packet.
	offloadHeaderBytes = 10
	// The packets under way with one delay. Further ones are dropped.
	queueLength = 8192
)

type packet struct {
	due  time.Time
	data []byte
}

type wire struct {
	device *os.File
	seen   *observations
	mutex  sync.Mutex
	delays map[netip.Addr]time.Duration
	cut    map[netip.Addr]bool
}

func openWire(name string, seen *observations) (*wire, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	request := must(unix.NewIfreq(name))
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return nil, err
	}
	if err := unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4); err != nil {
		return nil, err
	}
	w := &wire{device: os.NewFile(uintptr(fd), name), seen: seen, delays: map[netip.Addr]time.Duration{}, cut: map[netip.Addr]bool{}}
	go w.carry()
	return w, nil
}

func (w *wire) setDelay(address netip.Addr, delay time.Duration) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.delays[address] = delay
}

// setCut decides whether all packets from and to the address are lost.
func (w *wire) setCut(address netip.Addr, isCut bool) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.cut[address] = isCut
}

func (w *wire) between(from, to netip.Addr) (delay time.Duration, isCut bool) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	for _, end := range []netip.Addr{from, to} {
		own, ok := w.delays[end]
		if !ok {
			own = hostDelay
		}
		delay += own
	}
	return delay, w.cut[from] || w.cut[to]
}

func (w *wire) carry() {
	// One queue for each delay keeps the packets of a connection in order.
	queues := map[time.Duration]chan packet{}
	buffer := make([]byte, 1<<17)
	for {
		data := buffer[:must(w.device.Read(buffer))]
		ip := data[offloadHeaderBytes:]
		if len(ip) < 20 || ip[0]>>4 != 4 {
			continue
		}
		from, to := netip.AddrFrom4([4]byte(ip[12:16])), netip.AddrFrom4([4]byte(ip[16:20]))
		if isSyn(ip) {
			w.seen.note(from, func(t *traffic) { t.Dials++ })
		}
		delay, isCut := w.between(from, to)
		if isCut {
			continue
		}
		if queues[delay] == nil {
			queues[delay] = make(chan packet, queueLength)
			go w.deliver(queues[delay])
		}
		select {
		case queues[delay] <- packet{time.Now().Add(delay), bytes.Clone(data)}:
		default:
		}
	}
}

func (w *wire) deliver(queue <-chan packet) {
	for next := range queue {
		time.Sleep(time.Until(next.due))
		// A packet that the kernel refuses is lost.
		w.device.Write(next.data)
	}
}

// isSyn reports whether the packet asks for a TCP connection.
func isSyn(ip []byte) bool {
	const syn, ack = 0x02, 0x10
	flagsAt := int(ip[0]&0x0f)*4 + 13
	return ip[9] == unix.IPPROTO_TCP && len(ip) > flagsAt && ip[flagsAt]&(syn|ack) == syn
}
