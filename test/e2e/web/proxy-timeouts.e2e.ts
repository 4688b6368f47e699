/** Slow operations behind a real nginx and a real Traefik, which end a request after two seconds of silence. */

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { createClient } from '@quorate/client'
import { ApiError } from '@quorate/client/api'
import { gate } from '../../../packages/client/test/fake-peer.ts'
import {
  ApiServer,
  cidV1,
  collect,
  examplePeer,
  examplePin
} from '../../../packages/service/test/api/rest/api-server.ts'
import { freePort, until } from '../support/daemon.ts'
import { startNginx, withoutNginx } from '../support/nginx.ts'
import { outsideProgram } from '../support/outside-programs.ts'

const traefik = outsideProgram('traefik')

type Start = (folder: string, port: number, upstream: string) => Promise<() => Promise<void>>

/** Apart from the timeout, nginx has its defaults: it buffers responses, and may speak HTTP/1.0 to the peer. */
const withNginx: Start = (folder, port, upstream) =>
  startNginx(
    folder,
    `server { listen 127.0.0.1:${port}; location / { proxy_pass ${upstream}; proxy_read_timeout 2s; } }`
  )

const withTraefik: Start = async (folder, port, url) => {
  const http = {
    routers: { peer: { rule: 'PathPrefix(`/`)', service: 'peer' } },
    services: { peer: { loadBalancer: { servers: [{ url }] } } }
  }
  const file = join(folder, 'routes.yml')
  await writeFile(file, JSON.stringify({ http }))
  const [program, ...words] = [
    ...traefik.command,
    '--global.checknewversion=false',
    '--global.sendanonymoususage=false',
    `--entrypoints.web.address=127.0.0.1:${port}`,
    '--serverstransport.forwardingtimeouts.responseheadertimeout=2s',
    `--providers.file.filename=${file}`
  ]
  const proxy = spawn(program!, words, { stdio: 'ignore' })
  return async () => {
    if (proxy.kill('SIGKILL')) await once(proxy, 'exit')
  }
}

describe('behind a proxy with a short timeout', { concurrency: true }, () => {
  for (const [name, start, skip] of [
    ['nginx', withNginx, withoutNginx],
    ['Traefik', withTraefik, traefik.skip]
  ] as const)
    it(`documents, lists, uploads, files and errors outlast the timeout of ${name}`, { skip }, async (t) => {
      const { opened: isLate, open } = gate()
      await using server = await ApiServer.start(
        {
          info: () => isLate.then(() => examplePeer),
          peerRemove: () => isLate,
          unpinPath: () => isLate.then(() => Promise.reject(new ApiError('pin-not-found', 'it is not pinned'))),
          async *allocations() {
            yield examplePin
            yield await isLate.then(() => examplePin)
          },
          async *pinMany(lines) {
            const all = (await collect(lines)).flat()
            yield await isLate.then(() => all.map(({ line }) => ({ line, cid: cidV1, error: '' })))
          },
          async *cat() {
            yield Buffer.from('con')
            yield await isLate.then(() => Buffer.from('tent'))
          }
        },
        { anonymousRole: 'admin' }
      )
      await using folder = await mkdtempDisposable(join(tmpdir(), 'quorate-proxy-'))
      const port = await freePort()
      t.after(await start(folder.path, port, server.baseUrl))
      const baseUrl = `http://127.0.0.1:${port}`
      const client = createClient({ baseUrl })
      await until(`${name} answers`, () => client.version())

      const results = Promise.all([
        client.id().then(({ id }) => id),
        collect(client.allocations()).then(({ length }) => length),
        collect(client.pinMany([JSON.stringify({ cid: cidV1 })])).then(({ length }) => length),
        collect(client.content.read(cidV1)).then((chunks) => String(Buffer.concat(chunks))),
        client.peerRemove(examplePeer.id),
        client.unpin(cidV1).catch(({ code, status }: ApiError) => [code, status])
      ])
      // The operations finish only after the proxy has given up on two requests in a row that do not ask for frames.
      const timeOut = async (): Promise<void> => {
        for (const _ of [1, 2]) assert.equal((await fetch(`${baseUrl}/id`)).status, 504)
      }
      const [found] = await Promise.all([results, timeOut().finally(open)])
      assert.deepEqual(found, [examplePeer.id, 2, 1, 'content', undefined, ['pin-not-found', 404]])
    })
})
