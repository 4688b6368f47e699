/** IPNS records, and a DNS server on loopback, for tests. */

import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { decode, encode } from 'dns-packet'
import { createIPNSRecord, marshalIPNSRecord } from 'ipns'
import { base36 } from 'multiformats/bases/base36'

export async function newName() {
  const key = await generateKeyPair('Ed25519')
  return {
    name: key.publicKey.toCID().toString(base36),
    sign: async (value: string, sequence: number, lifetimeMs = 3_600_000): Promise<Uint8Array> =>
      marshalIPNSRecord(await createIPNSRecord(key, value, sequence, lifetimeMs, { ttlNs: 30_000_000_000n }))
  }
}

/** @param zone - the TXT records of each name, each as its strings. `fails`: the server answers with an error */
export async function serveDns(zone: Record<string, string[][] | 'fails'>) {
  const asked: string[] = []
  const socket = createSocket('udp4').on('message', (message, from) => {
    const { id, questions = [] } = decode(message)
    const { name } = questions[0]!
    asked.push(name)
    const records = zone[name.toLowerCase()]
    const answers = Array.isArray(records) ? records.map((data) => ({ type: 'TXT' as const, name, data })) : []
    const flags = records === undefined ? 3 : records === 'fails' ? 2 : 0
    socket.send(encode({ type: 'response', id, flags, questions, answers }), from.port, from.address)
  })
  await once(socket.bind(0, '127.0.0.1'), 'listening')
  return { asked, address: `127.0.0.1:${socket.address().port}`, [Symbol.dispose]: () => void socket.close() }
}
