/** A peer with a public gateway behind nginx, with the configurations of docs/secure/reverse-proxy.md. */

import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createClient } from '@quorate/client'
import { Daemon, freePort, until } from './daemon.ts'
import { startNginx } from './nginx.ts'

const page = await readFile(new URL('../../../docs/secure/reverse-proxy.md', import.meta.url), 'utf8')
export const example = (language: string): string => new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, 's').exec(page)![1]!

export class ProxiedPeer {
  peer!: Daemon
  /** The token of an admin. */
  token = ''
  baseUrl = ''
  gatewayUrl = ''
  #stopProxy: (() => Promise<void>) | undefined

  /** @param maxBody - nginx's limit for a request. Apart from this, only ports and files are replaced */
  async start(maxBody = '0'): Promise<void> {
    const gatewayPort = await freePort()
    this.gatewayUrl = `http://127.0.0.1:${gatewayPort}`
    const env = {
      CLUSTER_RESTAPI_HTTPLOGFILE: 'access.log',
      CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${gatewayPort}`,
      CLUSTER_GATEWAY_PUBLICURL: this.gatewayUrl
    }
    this.peer = await Daemon.init({ name: 'one', env })
    const { peer } = this
    await peer.start().ready()
    this.token = (await peer.ctl('token', 'create', '--role', 'admin')).stdout.trim()
    await peer.stop()
    const file = join(peer.folder, 'service.json')
    const config = JSON.parse(await readFile(file, 'utf8'))
    Object.assign(config.api.restapi, JSON.parse(example('json')))
    await writeFile(file, JSON.stringify(config))
    await peer.start().ready()
    const port = await freePort()
    this.baseUrl = `https://127.0.0.1:${port}/quorate`
    const server = example('nginx')
      .replace('listen 443', `listen 127.0.0.1:${port}`)
      .replace(':9094', `:${peer.apiPort}`)
      .replace(/(?<=client_max_body_size )0/, maxBody)
      .replaceAll('/etc/ssl/example.org', peer.folder)
    this.#stopProxy = await startNginx(peer.folder, server)
    const client = createClient({ baseUrl: this.baseUrl, token: this.token, verifyCertificate: false })
    await until('nginx answers', () => client.id())
  }

  async remove(): Promise<void> {
    await this.#stopProxy?.()
    await this.peer.remove()
  }
}
