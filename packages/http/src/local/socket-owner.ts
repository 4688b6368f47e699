/**
 * Finds the account that owns the other end of a TCP connection within this machine. Node has no call for that, so this
 * module reads Linux's tables of sockets in `/proc/net`. Used by `local-callers.ts`.
 *
 * One pass over a table serves all connections that are waiting, and only one pass runs at a time. The reads are
 * synchronous, because they never wait for a disk, while the thread pool may.
 */

import { closeSync, openSync, readFileSync, readSync } from 'node:fs'
import { isIPv4, type Socket } from 'node:net'
import { endianness } from 'node:os'
import { fallbackOn, isLoopbackIp, orUndefined } from '@quorate/base'
import { unmapped } from '../forwarded.ts'

/** Other work gets a turn after this much of a table, which is about 400 sockets. */
const SLICE_BYTES = 64 * 1024
/** A pass can miss a socket if other sockets close meanwhile. */
const PASSES = 3
/**
 * Matches a socket in the state ESTABLISHED that has an inode. The groups are its two ends and its owner. A socket that
 * its process has closed has no inode, and the kernel may show root as its owner.
 */
const ROW = /^ *\d+: (\w+:\w+ \w+:\w+) 01 \S+ \S+ \S+ +(\d+) +\d+ [1-9]/gm

/** Returns the owners of the established sockets in some rows of a table, by their two ends. */
export const ownersIn = (rows: string): Iterable<readonly [string, number]> =>
  rows.matchAll(ROW).map(([, ends, uid]) => [ends!, Number(uid)] as const)

/** The user ID under which a user namespace shows all accounts that it does not map. Undefined outside of one. */
function unmappedUid(): number | undefined {
  const map = orUndefined(() => readFileSync('/proc/self/uid_map', 'latin1'))
  if (map === undefined || /^\s*0\s+0\s+4294967295\s*$/.test(map)) return undefined
  return Number(orUndefined(() => readFileSync('/proc/sys/kernel/overflowuid', 'latin1')) ?? 65_534)
}

/** Whether this system tells who owns a socket, at least if that is the user of this process. */
export const canTellOwners = (): boolean =>
  process.platform === 'linux' &&
  orUndefined(() => closeSync(openSync('/proc/net/tcp', 'r')) ?? true) === true &&
  unmappedUid() !== process.geteuid?.()

/** Whether both ends of a connection seem to be on this machine. A connection to an own address comes from it too. */
export const isWithinMachine = ({ remoteAddress = '', localAddress }: Socket): boolean =>
  isLoopbackIp(unmapped(remoteAddress)) || remoteAddress === localAddress

/**
 * Returns the user ID of the caller, or undefined if no process of this machine holds the other end of the connection.
 *
 * @throws {Error} if a table cannot be read
 */
export async function ownerOf(socket: Socket): Promise<number | undefined> {
  const { remoteAddress = '', remotePort = 0, localAddress = '', localPort = 0 } = socket
  const [from, to] = [unmapped(remoteAddress), unmapped(localAddress)]
  const ends = (inIpv6: boolean): string => `${formatEnd(from, remotePort, inIpv6)} ${formatEnd(to, localPort, inIpv6)}`
  for (let pass = 0; pass < PASSES && isConnected(socket); pass++) {
    // Java and other programs connect to an IPv4 address from an IPv6 socket, which is in the other table.
    const uid = (isIPv4(from) ? await ipv4.find(ends(false)) : undefined) ?? (await ipv6.find(ends(true)))
    // After a reset, another account may have connected from the same port, and the row would be that account's.
    if (uid !== undefined) return isConnected(socket) && uid !== unmappedUid() ? uid : undefined
  }
  return undefined
}

/** Asks the kernel, because Node notices a reset only when it next reads, and remembers `remoteAddress`. */
const isConnected = (socket: Socket): boolean =>
  !socket.destroyed && !(socket as { _handle?: { getpeername?(out: object): number } })._handle?.getpeername?.({})

/** Writes an address and a port as the tables do. They print an address as words of 32 bits in the machine's order. */
export function formatEnd(address: string, port: number, inIpv6: boolean): string {
  let bytes: Buffer
  if (isIPv4(address))
    bytes = Buffer.from([...(inIpv6 ? [...Buffer.alloc(10), 255, 255] : []), ...address.split('.').map(Number)])
  else {
    const halves = address.replace(/%.*/, '').split('::')
    const [head = '', tail = ''] = halves.map((half) =>
      half.replaceAll(/([\da-f]+):?/g, (_all, group: string) => group.padStart(4, '0'))
    )
    bytes = Buffer.from(head.padEnd(32 - tail.length, '0') + tail, 'hex')
  }
  if (endianness() === 'LE') bytes.swap32()
  return `${bytes.toString('hex')}:${port.toString(16).padStart(4, '0')}`.toUpperCase()
}

const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

class SocketTable {
  readonly #file: string
  #next: { readonly wanted: Set<string>; readonly owners: Promise<Map<string, number>> } | undefined
  #last: Promise<unknown> = Promise.resolve()

  constructor(file: string) {
    this.#file = file
  }

  /** Looks for a socket in a pass that begins after this call. */
  async find(ends: string): Promise<number | undefined> {
    if (this.#next === undefined) {
      const wanted = new Set<string>()
      const owners = this.#last.then(nextTurn).then(() => {
        this.#next = undefined
        // A kernel without IPv6 has no table for it.
        return this.#read(wanted).catch((error: unknown) => fallbackOn('ENOENT')(error) ?? new Map<string, number>())
      })
      this.#next = { wanted, owners }
      this.#last = owners.catch(() => undefined)
    }
    this.#next.wanted.add(ends)
    return (await this.#next.owners).get(ends)
  }

  async #read(wanted: ReadonlySet<string>): Promise<Map<string, number>> {
    const owners = new Map<string, number>()
    const buffer = Buffer.allocUnsafe(4000)
    const fd = openSync(this.#file, 'r')
    try {
      let rest = ''
      let sliceBytes = 0
      while (owners.size < wanted.size) {
        const length = readSync(fd, buffer)
        if (length === 0) break
        const text = rest + buffer.toString('latin1', 0, length)
        const end = text.lastIndexOf('\n') + 1
        rest = text.slice(end)
        for (const [ends, uid] of ownersIn(text.slice(0, end))) if (wanted.has(ends)) owners.set(ends, uid)
        sliceBytes += length
        if (sliceBytes < SLICE_BYTES) continue
        sliceBytes = 0
        await nextTurn()
      }
      return owners
    } finally {
      closeSync(fd)
    }
  }
}

const ipv4 = new SocketTable('/proc/net/tcp')
const ipv6 = new SocketTable('/proc/net/tcp6')
