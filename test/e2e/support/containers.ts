/**
 * Containers without an engine: the entry point of the image on a host of the test bed, as user 1000 and with a read-only root. Used by the tests of the
 * compose file and the Helm chart.
 */

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { mkdir, writeFile } from 'node:fs/promises'
import { delimiter, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { eventually } from './cluster-check.ts'
import type { Bed, Host } from './hosts.ts'
import { quote } from './running.ts'

export const CONTAINER_FILES = fileURLToPath(new URL('../../../config/container', import.meta.url))

export const AS_IMAGE_USER = 'unshare --user --map-user=1000 --map-group=100'
export const ENTRY_POINT = `${AS_IMAGE_USER} entrypoint.sh`

export interface ContainerSpec {
  readonly hostname: string
  /** Further names in DNS. Several containers may have the same one. */
  readonly names?: readonly string[]
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
}

export interface Container extends ContainerSpec {
  readonly host: Host
}

const addressOf = (at: number): string => `10.244.0.${at + 2}`

export async function createContainers(bed: Bed, specs: readonly ContainerSpec[]): Promise<Container[]> {
  const containers: Container[] = []
  // The image's user cannot write to the usual cache of compiled code, and each start would take twice as long.
  const NODE_COMPILE_CACHE = join(bed.folder, 'compiled')
  await mkdir(NODE_COMPILE_CACHE)
  for (const [at, spec] of specs.entries()) {
    const host = await bed.host(spec.hostname, { pods: `${addressOf(at)}/24` })
    const writable = [host.disk, NODE_COMPILE_CACHE].map((folder) => `mount --bind ${quote(folder)} ${quote(folder)}`)
    await host.run(['mkdir volume tmp', ...writable, 'mount -o remount,bind,ro /'].join(' && '))
    const PATH = `${CONTAINER_FILES}${delimiter}${host.env.PATH}`
    const folders = { IPFS_CLUSTER_PATH: host.file('volume'), TMPDIR: host.file('tmp'), NODE_COMPILE_CACHE }
    Object.assign(host.env, { PATH }, folders, spec.env)
    assert.equal(host.env.CLUSTER_EMBEDDED_NETWORK, 'private')
    containers.push({ ...spec, host })
  }
  await writeNames(bed, containers, 0)
  return containers
}

export const start = ({ host, args }: Container) => host.start(`${ENTRY_POINT} ${args.map(quote).join(' ')}`)

/** Stops all containers, and starts each with the address that another one had. */
export async function restartWithOtherAddresses(bed: Bed, containers: readonly Container[]): Promise<void> {
  for (const code of await Promise.all(containers.map(({ host }) => host.daemon.stop()))) assert.equal(code, 0)
  for (const [at, { host }] of containers.entries()) {
    const address = addressOf((at + 1) % containers.length)
    await host.run(`ip address flush dev eth0 && ip address add ${address}/24 dev eth0`)
  }
  // DNS still has the old addresses when the peers start.
  await Promise.all(containers.map((container) => start(container).logged('listening')))
  await writeNames(bed, containers, 1)
  for (const { host } of containers) await host.daemon.ready()
}

function writeNames(bed: Bed, containers: readonly Container[], shift: number): Promise<void> {
  const lines = containers.map(
    ({ hostname, names = [] }, at) => `${addressOf((at + shift) % containers.length)} ${hostname} ${names.join(' ')}\n`
  )
  return writeFile(join(bed.folder, 'hosts'), `127.0.0.1 localhost\n${lines.join('')}`)
}

/** Adds a file on the last container, and waits until all containers hold it. @param ctl - the command with its options */
export async function checkCopies(containers: readonly Container[], ctl: string): Promise<void> {
  const { host } = containers.at(-1)!
  try {
    const cid = (await host.run(`echo ${randomUUID()} > file && ${ctl} add -Q file`)).trim()
    await eventually('all containers hold the file', async () => {
      const status = await host.run(`${ctl} status ${cid}`)
      for (const { hostname } of containers) assert.match(status, new RegExp(`${hostname} +: PINNED`))
    })
  } catch (cause) {
    const logs = containers.map(({ host }) => `--- ${host.name}\n${host.daemon.log.slice(-4000)}`)
    throw new Error(`${String(cause)}\n${logs.join('\n')}`, { cause })
  }
}
