/** Tests the Kubo connector with a fake daemon. `test/e2e/kubo/kubo.e2e.ts` runs the suite for all connectors on a real one. */

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, describe, it } from 'node:test'
import type { Logger } from '@quorate/base'
import { withRoot } from '../../src/kubo/car-batch.ts'
import { createKuboConnector } from '../../src/kubo/kubo-connector.ts'
import { collect, randomBlock, streamOf } from '../blocks.ts'
import { quiet } from '../embedded/embedded-node.ts'

describe('createKuboConnector', () => {
  let server: Server | undefined
  let requests: string[] = []

  afterEach(() => {
    server?.closeAllConnections()
    server?.close()
    server = undefined
    requests = []
  })

  /** Starts a fake daemon with a fixed status and body for each command. */
  async function daemon(
    answers: Record<string, { status?: number; body: string; trailer?: string }>,
    socketPath?: string
  ): Promise<string> {
    server = createServer((request, response) => {
      requests.push(request.url ?? '')
      request.resume()
      const command = (request.url ?? '').replace('/api/v0/', '').replace(/\?.*/, '')
      const { status = 200, body, trailer } = answers[command] ?? { status: 404, body: 'no such command' }
      if (trailer !== undefined) response.setHeader('Trailer', 'X-Stream-Error')
      if (body.startsWith('{')) response.setHeader('Content-Type', 'application/json')
      response.writeHead(status)
      response.write(body)
      if (trailer !== undefined) response.addTrailers({ 'X-Stream-Error': trailer })
      request.on('end', () => response.end())
    })
    await new Promise<void>((resolve) => {
      if (socketPath === undefined) server?.listen(0, '127.0.0.1', resolve)
      else server?.listen(socketPath, resolve)
    })
    if (socketPath !== undefined) return `/unix${socketPath}`
    return `/ip4/127.0.0.1/tcp/${(server.address() as AddressInfo).port}`
  }

  const stat = '{"RepoSize":1,"StorageMax":2,"NumObjects":0}'
  const notPinned = { status: 500, body: '{"Message":"path is not pinned","Code":0,"Type":"error"}' }

  it('passes on the message of the daemon', async () => {
    const nodeMultiaddress = await daemon({
      'repo/stat': { status: 500, body: '{"Message":"the disk is on fire","Type":"error"}' }
    })
    const connector = createKuboConnector({ nodeMultiaddress, logger: quiet })
    await assert.rejects(connector.repoStat(), { name: 'IpfsRequestError', message: 'the disk is on fire' })
    await connector.stop()
  })

  it('sends its credentials, and waits instead of failing if they are refused', async () => {
    const nodeMultiaddress = await daemon({ 'repo/stat': { status: 403, body: 'no access for hidden' } })
    const sent: unknown[] = []
    server!.on('request', ({ headers }) => sent.push(headers.authorization))
    for (const nodeAuthSecret of ['', 'hidden', 'bearer:hidden:1', 'basic:a:b:c', 'basic:YTpi']) {
      const connector = createKuboConnector({ nodeMultiaddress, nodeAuthSecret, logger: quiet })
      const message = /^(?!.*hidden).*denies access to repo\/stat: status 403.*node_auth_secret/
      await assert.rejects(connector.repoStat(), { name: 'IpfsUnavailableError', message })
      await connector.stop()
    }
    assert.deepEqual(sent, [undefined, 'Bearer hidden', 'Bearer hidden:1', 'Basic YTpiOmM=', 'Basic YTpi'])
  })

  it('reports the progress of a pin, and an error that comes after it in the trailer', async () => {
    const nodeMultiaddress = await daemon({
      'pin/ls': notPinned,
      'pin/add': { body: '{"Progress":1}\n{"Progress":1}\n{"Progress":7}\n', trailer: 'block not found' }
    })
    const connector = createKuboConnector({ nodeMultiaddress, logger: quiet })
    const seen: number[] = []
    const onProgress = ({ blocks }: { blocks: number }) => seen.push(blocks)
    await assert.rejects(connector.pin(randomBlock().cid, { mode: 'recursive', onProgress }), {
      name: 'IpfsRequestError',
      message: 'block not found'
    })
    assert.deepEqual(seen, [1, 7])
    await connector.stop()
  })

  it('updates the last version of a lineage instead of walking the next one', async () => {
    const [first, second] = [randomBlock().cid, randomBlock().cid]
    const answers = {
      'pin/ls': notPinned as { status?: number; body: string },
      'pin/add': { body: `{"Pins":["${first}"]}` },
      'pin/update': { body: `{"Pins":["${first}","${second}"]}` }
    }
    const connector = createKuboConnector({ nodeMultiaddress: await daemon(answers), logger: quiet })
    const pinned = { body: `{"Keys":{"${first}":{"Type":"recursive"}}}` }
    await connector.pin(first, { mode: 'recursive', lineage: 'files' })
    server!.prependListener('request', ({ url }) => {
      answers['pin/ls'] = url!.includes(first) ? pinned : notPinned
    })
    await connector.pin(second, { mode: 'recursive', lineage: 'files' })
    assert.match(requests.at(-1)!, new RegExp(`pin/update.*arg=${first}&arg=${second}`))
    await connector.stop()
  })

  it('keeps a recursive pin that others may have made, when a direct one is asked for', async () => {
    const nodeMultiaddress = await daemon({ 'pin/ls': { body: '{"Keys":{}}' }, 'pin/rm': { body: '{}' } })
    const connector = createKuboConnector({ nodeMultiaddress, logger: quiet })
    await connector.pin(randomBlock().cid, { mode: 'direct' })
    assert.deepEqual(
      requests.filter((path) => !/^\/api\/v0\/(pin\/ls|refs)/.test(path)),
      []
    )
    await connector.stop()
  })

  it('stores an empty block for a pin that waits, because Kubo cannot fetch it', async () => {
    const cid = randomBlock().cid
    let finishPin = (): void => assert.fail('nothing is pinned yet')
    const nodeMultiaddress = await daemon({})
    server?.removeAllListeners('request').on('request', (request, response) => {
      const path = request.url ?? ''
      request.resume()
      if (path.startsWith('/api/v0/pin/ls')) response.writeHead(500).end(notPinned.body)
      else if (path.startsWith('/api/v0/pin/add')) finishPin = () => response.end(JSON.stringify({ Pins: [cid] }))
      else if (path.startsWith('/api/v0/dag/import')) {
        response.end()
        finishPin()
      } else response.writeHead(404).end()
    })
    const connector = createKuboConnector({ nodeMultiaddress, logger: quiet })
    await connector.pin(cid, { mode: 'recursive' })
    await connector.stop()
  })

  it('fails if a file ends early because of an error, instead of returning a part of it', async () => {
    const nodeMultiaddress = await daemon({ cat: { body: 'the first half', trailer: 'block not found' } })
    const connector = createKuboConnector({ nodeMultiaddress, logger: quiet })
    await assert.rejects(collect(connector.cat(randomBlock().cid)), {
      name: 'IpfsRequestError',
      message: 'block not found'
    })
    await connector.stop()
  })

  it('supports a daemon on a Unix socket for every kind of call', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'quorate-kubo-'))
    const path = join(folder, 'api.sock')
    await daemon({ 'repo/stat': { body: stat }, cat: { body: 'content' } }, path)
    const connector = createKuboConnector({ nodeMultiaddress: `/unix${path}`, logger: quiet })
    assert.deepEqual(await connector.repoStat(), { repoSizeBytes: 1, storageMaxBytes: 2 })
    assert.equal(Buffer.concat(await collect(connector.cat(randomBlock().cid))).toString(), 'content')
    await connector.stop()
    rmSync(folder, { recursive: true })
  })

  it('aborts a running call when it stops', async () => {
    const nodeMultiaddress = await daemon({})
    const asked = new Promise<void>((resolve) => {
      server?.removeAllListeners('request').on('request', () => resolve())
    })
    const connector = createKuboConnector({ nodeMultiaddress, logger: quiet })
    const waiting = connector.getBlock(randomBlock().cid)
    waiting.catch(() => undefined)
    await asked
    await connector.stop()
    await assert.rejects(waiting, { name: 'IpfsUnavailableError' })
  })

  it('does not report a pin if the response ends early', async () => {
    const nodeMultiaddress = await daemon({ 'pin/ls': notPinned, 'pin/add': { body: '{"Progress":1}\n' } })
    const connector = createKuboConnector({ nodeMultiaddress, logger: quiet })
    await assert.rejects(connector.pin(randomBlock().cid, { mode: 'recursive' }), { name: 'IpfsRequestError' })
    await connector.stop()
  })

  it('does not upload blocks that do not hash to their CIDs', async () => {
    const nodeMultiaddress = await daemon({ 'dag/import': { body: '' } })
    const connector = createKuboConnector({ nodeMultiaddress, logger: quiet })
    const wrong = { cid: randomBlock().cid, bytes: randomBlock().bytes }
    await assert.rejects(connector.putBlocks(streamOf([wrong])), { code: 'corrupt' })
    await connector.stop()
  })

  it('pins the blocks of an upload until it is released', async () => {
    const connector = createKuboConnector({
      nodeMultiaddress: await daemon({ 'dag/import': { body: '' }, 'pin/rm': { body: '{}' }, 'repo/gc': { body: '' } }),
      logger: quiet,
      unpinDisable: true
    })
    const { release } = await connector.putBlocks(streamOf([randomBlock(), randomBlock()]))
    assert.deepEqual(requests, ['/api/v0/dag/import?pin-roots=true'])
    release()
    await collect(connector.repoGc())
    assert.match(requests[1] ?? '', /pin\/rm/)
    await connector.stop()
  })

  it('fails an upload that Kubo has stored but not pinned', async () => {
    const nodeMultiaddress = await daemon({ 'dag/import': { body: '{"Root":{"PinErrorMsg":"no space left"}}' } })
    const connector = createKuboConnector({ nodeMultiaddress, logger: quiet })
    await assert.rejects(connector.putBlocks(streamOf([randomBlock()])), /cannot protect the upload.*no space left/)
    await connector.stop()
  })

  it('asks for many pins in few calls, and notices a single missing one', async () => {
    const pins = Array.from({ length: 150 }, () => ({ cid: randomBlock().cid, mode: 'recursive' as const }))
    const missing = { cid: randomBlock().cid, mode: 'recursive' } as const
    const connector = createKuboConnector({ nodeMultiaddress: await daemon({}), logger: quiet })
    server?.removeAllListeners('request').on('request', ({ url = '' }, response) => {
      requests.push(url)
      if (url.includes(missing.cid)) response.writeHead(500).end(notPinned.body)
      else response.end('{}')
    })
    const modesOf = (some: typeof pins) => Promise.all(some.map(({ cid }) => connector.pinLsCid(cid)))
    assert.equal(await connector.kubo!.hasAllPins(pins), true)
    assert.deepEqual(await modesOf(pins), Array(150).fill('recursive'))
    assert.equal(requests.length, 4)
    assert.equal(await connector.kubo!.hasAllPins([...pins, missing]), false)
    assert.deepEqual(await modesOf([missing, pins[0]!]), [undefined, 'recursive'])
    await connector.stop()
  })

  /** Starts a fake daemon that has no pins. `answer` gets its other calls, with their arguments. */
  async function connectorTo(answer: (command: string, args: string[], response: ServerResponse) => void) {
    const connector = createKuboConnector({ nodeMultiaddress: await daemon({}), logger: quiet })
    server?.removeAllListeners('request').on('request', (request, response) => {
      const { pathname, searchParams } = new URL(request.url ?? '', 'http://kubo')
      const [command, args] = [pathname.replace('/api/v0/', ''), searchParams.getAll('arg')]
      requests.push(`${command} ${args.length}`)
      request.resume()
      if (command === 'pin/ls') response.writeHead(500).end(notPinned.body)
      else answer(command, args, response)
    })
    return connector
  }
  const callsOf = (command: string) => requests.filter((line) => line.startsWith(command))

  it('looks for the roots of concurrent pins in one call, and for a pin only if Kubo has its root', async () => {
    const [present, ...missing] = [randomBlock().cid, randomBlock().cid, randomBlock().cid]
    const connector = await connectorTo((command, args, response) => {
      const errors = missing.map((cid) => JSON.stringify({ Err: `ipld: could not find ${cid}` }))
      response.end(command === 'refs' ? errors.join('\n') : JSON.stringify({ Pins: args }))
    })
    await Promise.all([present, ...missing].map((cid) => connector.pin(cid, { mode: 'recursive' })))
    assert.deepEqual(requests.toSorted(), ['pin/add 1', 'pin/add 1', 'pin/add 1', 'pin/ls 1', 'refs 3'])
    await connector.stop()
  })

  it('removes the pins of released uploads after a delay, or when it stops', async () => {
    const removed = Promise.withResolvers<void>()
    const connector = await connectorTo((command, _args, response) => {
      response.end()
      if (command === 'pin/rm') removed.resolve()
    })
    const upload = async () => (await connector.putBlocks(streamOf([randomBlock()]))).release()
    await upload()
    await removed.promise
    await upload()
    await connector.stop()
    assert.deepEqual(callsOf('pin/rm'), ['pin/rm 1', 'pin/rm 1'])
  })

  it('pins an uploaded block alone if the shared call fails', async () => {
    const leaf = randomBlock()
    const connector = await connectorTo((command, args, response) => {
      if (command === 'pin/add' && callsOf(command).length === 1) response.writeHead(500).end('another one has failed')
      else response.end(JSON.stringify({ Pins: args }))
    })
    await connector.putBlocks(streamOf([leaf]))
    await connector.pin(leaf.cid, { mode: 'recursive' })
    assert.deepEqual(requests, ['refs 1', 'dag/import 0', 'pin/ls 1', 'pin/add 1', 'pin/ls 1', 'pin/add 1'])
    await connector.stop()
  })

  it('ends a call whose answer stops, at the time limit or when the caller aborts', async () => {
    const nodeMultiaddress = await daemon({})
    server?.removeAllListeners('request').on('request', (_request, response) => response.write('the first half'))
    const hasty = createKuboConnector({ nodeMultiaddress, logger: quiet, ipfsRequestTimeoutMs: 50 })
    await assert.rejects(hasty.getBlock(randomBlock().cid), { name: 'IpfsTimeoutError' })
    const patient = createKuboConnector({ nodeMultiaddress, logger: quiet })
    const caller = new AbortController()
    await assert.rejects(async () => {
      for await (const _part of patient.cat(randomBlock().cid, caller)) caller.abort(new Error('enough'))
    }, /enough/)
    await Promise.all([hasty.stop(), patient.stop()])
  })

  it('removes the pins of many uploads in one call, and one by one if that fails', async () => {
    const connector = createKuboConnector({
      nodeMultiaddress: await daemon({ 'dag/import': { body: '' }, 'pin/rm': notPinned, 'repo/gc': { body: '' } }),
      logger: quiet
    })
    const uploads = []
    while (uploads.length < 3) uploads.push(await connector.putBlocks(streamOf([randomBlock()])))
    for (const { release } of uploads) release()
    await collect(connector.repoGc())
    const counts = requests.filter((path) => path.includes('pin/rm')).map((path) => path.split('arg=').length - 1)
    assert.deepEqual(counts, [3, 1, 1, 1])
    await connector.stop()
  })

  it('removes the pins of an interrupted upload after a day', async ({ mock }) => {
    const { root } = withRoot([randomBlock()])
    const nodeMultiaddress = await daemon({
      'pin/ls': { body: JSON.stringify({ Cid: root }) },
      'pin/rm': { body: '{}' },
      'repo/gc': { body: '' }
    })
    let isConfirmed = true
    const connector = createKuboConnector({ nodeMultiaddress, logger: quiet, hasPassed: () => isConfirmed })
    const removals = async () => {
      await collect(connector.pinLs())
      await collect(connector.repoGc())
      return requests.filter((path) => path === `/api/v0/pin/rm?arg=${root}`).length
    }
    assert.equal(await removals(), 0)
    mock.timers.enable({ apis: ['Date'], now: Date.now() + 25 * 3_600_000 })
    isConfirmed = false
    assert.equal(await removals(), 0)
    isConfirmed = true
    assert.ok((await removals()) > 0)
    await connector.stop()
  })

  it('refuses to unpin if the configuration forbids it', async () => {
    const connector = createKuboConnector({ nodeMultiaddress: await daemon({}), logger: quiet, unpinDisable: true })
    await assert.rejects(connector.unpin(randomBlock().cid), { message: /disallowed by configuration/ })
    assert.deepEqual(requests, [])
    await connector.stop()
  })

  it('fails immediately while the daemon is unreachable, and logs this once', async () => {
    const nodeMultiaddress = await daemon({ 'repo/stat': { body: stat } })
    const messages: string[] = []
    const note = (_fields: object | string, message?: string) => messages.push(message ?? '')
    const logger: Logger = { ...quiet, info: note, warn: note }
    const connector = createKuboConnector({ nodeMultiaddress, logger })
    const port = Number(nodeMultiaddress.split('/').at(-1))
    await new Promise((resolve) => server?.close(resolve))
    await assert.rejects(connector.repoStat(), { name: 'IpfsUnavailableError' })
    await assert.rejects(connector.repoStat(), { name: 'IpfsUnavailableError' })
    await assert.rejects(collect(connector.pinLs()), { name: 'IpfsUnavailableError' })
    assert.deepEqual(messages, ['cannot reach Kubo'])

    server = createServer((_request, response) => response.end(stat))
    await new Promise<void>((resolve) => server?.listen(port, '127.0.0.1', resolve))
    for (;;) {
      try {
        assert.deepEqual(await connector.repoStat(), { repoSizeBytes: 1, storageMaxBytes: 2 })
        break
      } catch (error) {
        assert.equal((error as Error).name, 'IpfsUnavailableError')
        await new Promise((resolve) => setImmediate(resolve))
      }
    }
    assert.deepEqual(messages, ['cannot reach Kubo', 'Kubo answers again'])
    await connector.stop()
  })

  it('refuses an unsupported address', () => {
    assert.throws(() => createKuboConnector({ nodeMultiaddress: '/ip4/127.0.0.1/udp/5001', logger: quiet }), {
      code: 'bad-request'
    })
  })
})
