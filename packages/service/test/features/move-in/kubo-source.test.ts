/** `migrate kubo` publishes only what Kubo has published. `test/e2e/move-in/migrate-sources.e2e.ts` uses a real Kubo. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { it } from 'node:test'
import { PinNotFoundError, type QuorateClient } from '@quorate/client'
import { copyPins } from '../../../src/features/move-in/copy-pins/copy-pins.ts'
import { kuboSource } from '../../../src/features/move-in/copy-pins/kubo.ts'
import { cidV0 } from '../../api/rest/api-server.ts'

const open = { 'config/show': { Bootstrap: ['auto'] }, id: { ID: 'a', Addresses: ['/ip4/127.0.0.1/udp/1/quic-v1'] } }
const withSwarmKey = { ...open, id: { ID: 'a', Addresses: ['/ip4/127.0.0.1/tcp/1'] } }

/** Migrates one pin from a Kubo that denies all other commands than `answers`. Returns the privacy of each upload. */
async function migrate(answers: Record<string, object>, isPrivate?: boolean, isPublic = true) {
  await using kubo = createServer((request, response) => {
    const [path, query] = request.url!.slice('/api/v0/'.length).split('?')
    const answer = path === 'pin/ls' ? { Cid: query!.includes('recursive') ? cidV0 : '' } : answers[path!]
    if (answer === undefined) response.writeHead(403).end('Kubo RPC Access Denied')
    else response.end(`${JSON.stringify(answer)}\n`)
  }).listen(0, '127.0.0.1')
  await once(kubo, 'listening')
  const uploads: (boolean | undefined)[] = []
  const client = {
    peers: () => [],
    allocation: () => Promise.reject(new PinNotFoundError(cidV0)),
    differences: { status: async () => ({ isPublic }) },
    add(_files: unknown, options: { private?: boolean }) {
      uploads.push(options.private)
      return [{ cid: cidV0 }]
    }
  } as unknown as QuorateClient
  const address = `/ip4/127.0.0.1/tcp/${(kubo.address() as AddressInfo).port}`
  using source = kuboSource(address, '', { files: false, names: false })
  const quiet = { print: async () => undefined, showProgress: () => undefined }
  const outcome = await copyPins(source, client, {
    ...quiet,
    dryRun: false,
    isPrivate,
    waitMs: 0,
    confirm: async () => true
  })
  return { outcome, uploads }
}

it('refuses to publish the pins of a Kubo that may be private', async () => {
  for (const answers of [withSwarmKey, { ...open, 'config/show': { Bootstrap: [] } }, {}])
    await assert.rejects(migrate(answers), /may be private.*Add --private or --public/)
  assert.deepEqual((await migrate(open)).uploads, [undefined])
  assert.deepEqual((await migrate(withSwarmKey, undefined, false)).uploads, [undefined])
  for (const isPrivate of [true, false]) assert.deepEqual((await migrate(withSwarmKey, isPrivate)).uploads, [isPrivate])
})

it('is incomplete if it may not look for keys and mutable files', async () => {
  assert.equal((await migrate(open)).outcome, 'incomplete')
  assert.equal((await migrate({ ...open, 'files/stat': { Blocks: 0 }, 'key/list': { Keys: [] } })).outcome, 'done')
})
