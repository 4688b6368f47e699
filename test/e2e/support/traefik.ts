/** A real Traefik on loopback that ends slow requests, behind a slow link whose socket buffers hide its rate. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { pause } from '@quorate/base/pause'
import { freePort, until } from './daemon.ts'
import { outsideProgram } from './outside-programs.ts'

const traefik = outsideProgram('traefik')
/** A single chunk of a file passes in about a third of the timeout, and 900 KiB do not pass. */
const [BYTES_PER_MS, READ_TIMEOUT] = [500, '1500ms']

/** The option `skip` of a test that needs Traefik. */
export const withoutTraefik: string | false = traefik.skip

/** @returns the address at which the slow link leads to `api` */
export async function startSlowTraefik(folder: string, api: string): Promise<AsyncDisposable & { url: string }> {
  await using open = new AsyncDisposableStack()
  const [port, file] = [await freePort(), join(folder, 'traefik-routes.yml')]
  const routers = { api: { rule: 'PathPrefix(`/`)', service: 'api' } }
  const services = { api: { loadBalancer: { servers: [{ url: api }] } } }
  await writeFile(file, JSON.stringify({ http: { routers, services } }))
  const words = [
    '--global.checknewversion=false',
    '--global.sendanonymoususage=false',
    `--entrypoints.web.address=127.0.0.1:${port}`,
    `--entrypoints.web.transport.respondingtimeouts.readtimeout=${READ_TIMEOUT}`,
    `--providers.file.filename=${file}`
  ]
  const proxy = spawn(traefik.command[0]!, words, { cwd: folder, stdio: 'ignore' })
  open.defer(async () => {
    if (proxy.kill('SIGKILL')) await once(proxy, 'exit')
  })
  await until('Traefik has its route', async () => (await fetch(`http://127.0.0.1:${port}/health`)).status !== 404)

  const sockets = new Set<Socket>()
  async function carry(client: Socket): Promise<void> {
    const far = connect(port, '127.0.0.1')
    for (const socket of [client, far]) sockets.add(socket.on('error', () => client.destroy()))
    far.pipe(client.on('close', () => far.destroy()))
    for await (const data of client as AsyncIterable<Buffer>) {
      await pause(data.length / BYTES_PER_MS)
      far.write(data)
    }
  }
  const link = createServer((client) => void carry(client).catch(() => client.destroy()))
  await once(open.use(link).listen(0, '127.0.0.1'), 'listening')
  open.defer(() => {
    for (const socket of sockets) socket.destroy()
  })
  return Object.assign(open.move(), { url: `http://127.0.0.1:${(link.address() as AddressInfo).port}` })
}
