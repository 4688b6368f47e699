/** The lookup of an IPNS record among servers that have old, forged or no records. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { createIPNSRecord, marshalIPNSRecord } from 'ipns'
import type { Server } from '../../../src/embedded/routing/dht-lookup.ts'
import { decodeAnswer } from '../../../src/embedded/routing/dht-messages.ts'
import { closestTo, keyOfMultihash } from '../../../src/embedded/routing/key-space.ts'
import { getNameRecords, type NameRouting } from '../../../src/embedded/routing/name-records.ts'
import { randomBlock } from '../../blocks.ts'
import { newServers } from './simulated-dht.ts'

const key = await generateKeyPair('Ed25519')
const id = peerIdFromPrivateKey(key)
const recordOf = async (sequence: number, signer = key): Promise<Buffer> =>
  Buffer.from(marshalIPNSRecord(await createIPNSRecord(signer, `/ipfs/${randomBlock().cid}`, sequence, 3_600_000)))
const [old, newest, forged] = [
  await recordOf(1),
  await recordOf(2),
  await recordOf(3, await generateKeyPair('Ed25519'))
]
const position = keyOfMultihash(Buffer.concat([Buffer.from('/ipns/'), id.toMultihash().bytes]))
const servers = closestTo(position, newServers(25), 25)

/** @param values - what the servers answer, the closest first. They answer one after the other, and the lookup then ends or hangs */
async function lookUp(values: readonly (Buffer | undefined)[], ends: boolean) {
  const puts = new Map<Server['name'], Buffer | undefined>()
  const dht: NameRouting['servers'] = {
    async askAll(_key, { onAnswer }) {
      for (const [at, value] of values.entries()) {
        onAnswer(servers[at]!, { closer: [], providers: [], ...(value && { value }) })
        await new Promise(setImmediate)
      }
      return ends ? { servers, named: servers, horizonBits: 0, isDoubtful: false } : new Promise(() => undefined)
    },
    async request({ name }, [message]) {
      puts.set(name, decodeAnswer(message!).value)
      throw new Error('the server has a newer record')
    }
  }
  const routing = { servers: dht, sender: { put: async () => undefined }, routers: [] }
  const found = await getNameRecords(routing, id.toString(), new AbortController().signal)
  return { found: found.map((record) => Buffer.from(record)), puts }
}

describe('the lookup of a name', () => {
  it('sends the newest valid record to each of the 20 closest servers that has answered with another one, or none', async () => {
    const values = [old, undefined, forged, ...Array.from({ length: 10 }, () => newest)]
    const { found, puts } = await lookUp([...values, ...Array.from({ length: 12 }, () => undefined)], true)
    assert.deepEqual(new Set(found), new Set([old, newest]))
    const outdated = [...servers.slice(0, 3), ...servers.slice(13, 20)]
    assert.deepEqual(puts, new Map(outdated.map(({ name }) => [name, newest])))
  })

  it('waits for 16 valid records, so that 15 outdated servers do not hide the newest one', async () => {
    const { found } = await lookUp([forged, ...Array.from({ length: 15 }, () => old), newest], false)
    assert.deepEqual(new Set(found), new Set([old, newest]))
  })

  it('returns and sends nothing if no record is valid', async () => {
    assert.deepEqual(await lookUp([forged, undefined, Buffer.from('nonsense')], true), { found: [], puts: new Map() })
  })
})
