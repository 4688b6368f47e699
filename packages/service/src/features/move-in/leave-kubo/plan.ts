/**
 * Computes and formats the plan of `quorate-service migrate leave-kubo`. Nothing in this file changes the peer or Kubo.
 */

import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { machineAddresses } from '@quorate/base'
import { exists, spaceOf } from '@quorate/base/disk'
import { formatBytes } from '@quorate/base/format-bytes'
import { isPrivate } from '@quorate/client/api'
import {
  applySettings,
  type ConfigSetting,
  type EmbeddedSection,
  type Environment,
  type JsonObject,
  KUBO_VARIABLE,
  kuboOf,
  objectAt,
  parseJsonFile,
  readDocument,
  readTextFile,
  type ServiceConfig,
  sections,
  warningsOf
} from '@quorate/config'
import type { KuboReader } from '@quorate/ipfs/kubo-reader'
import { shown } from '@quorate/rules'
import { openStoredPinset } from '../../../cluster/bootstrap/recover.ts'
import { loadIdentity } from '../../../node/data-folder/identity.ts'
import { roleIn } from '../../../node/data-folder/last-start.ts'
import { readMigration } from '../../../node/data-folder/migration-file.ts'
import { newDocument } from '../../../node/data-folder/new-document.ts'
import { folderLayout } from '../../../node/data-folder/paths.ts'
import { concerns } from '../../../pins/tracker/decide.ts'
import type { HeldPin } from './held-content.ts'
import { type HeldContent, readHeldContent } from './held-content.ts'
import { findDenylists, type KuboDenylists } from './kubo-denylists.ts'
import { subfolderFor } from './kubo-files.ts'
import { type KuboNode, type KuboNodeInit, readKuboNode } from './kubo-node.ts'
import { withEmbeddedNode, withKubo } from './new-config.ts'
import { otherSettings } from './other-settings.ts'

const LISTED_OWN_PINS = 20
/** Space that the embedded node leaves free on each disk. */
const RESERVE_BYTES = 256 * 2 ** 20

export interface PlanInit extends KuboNodeInit {
  readonly config: ServiceConfig
  /** The address of Kubo's RPC API. */
  readonly address: string
  readonly env: Environment
  /** The values of `--set` and similar options, for the new configuration. */
  readonly settings?: readonly ConfigSetting[]
  readonly isRunning: boolean
  readonly skipFiles: boolean
  readonly disks: readonly string[]
  readonly signal: AbortSignal
}

export interface Plan extends HeldContent {
  readonly node: KuboNode
  /** The root of Kubo's mutable files, if they are taken over. */
  readonly filesRoot: string | undefined
  readonly denylists: KuboDenylists
  /**
   * The text of the current `service.json`. `back` is the version for switching back, and `document` is the new
   * version.
   */
  readonly text: string
  readonly back: JsonObject
  readonly document: JsonObject
  /** The new configuration, parsed and with the environment applied. */
  readonly next: ServiceConfig
  readonly section: EmbeddedSection
  /** The maximum size that the embedded node's repository can reach. */
  readonly roomBytes: number
}

/** Examines the peer and Kubo, and returns the plan. @throws {Error} if this peer cannot switch */
export async function makePlan(kubo: KuboReader, init: PlanInit): Promise<Plan> {
  const { config } = init
  const { folder } = config
  const layout = folderLayout(folder)
  if (config.source !== undefined)
    throw new Error(`${layout.config} names the source ${config.source}. Replace the file by that configuration first`)
  const role = await roleIn(folder)
  if (role === undefined || !(await exists(layout.tracker)))
    throw new Error('this peer does not know yet which pins it holds: start it with Kubo, and wait until it is READY')
  const migration = await readMigration(folder)
  if (migration !== undefined && migration.peers.length > 0 && !migration.isFinished)
    throw new Error(
      'peers of IPFS Cluster may still add pins whose content is in this Kubo. See `quorate-service migrate status`'
    )

  const node = await readKuboNode(kubo, init)
  const mayWrite = config.cluster.role !== 'storing' && !config.cluster.followerMode
  if (node.names.length > 0 && !mayWrite)
    throw new Error(
      'this peer may not add names to the cluster, and Kubo has some. Add --skip-names to switch without them'
    )
  const text = await readTextFile(layout.config)
  const present = { config, document: parseJsonFile(text, layout.config, []).document }
  const env = { ...init.env, [KUBO_VARIABLE]: undefined }
  const defaults = objectAt(await newDocument(folder, env, { kind: 'embedded' }), sections.embedded.path)!
  const ownIps = machineAddresses().map(({ address }) => address)
  const denylists = await findDenylists(node.folder, folder, env)
  const paths = denylists.files.map(({ path }) => path)
  const { disks, settings = [] } = init
  const document = withEmbeddedNode({ ...present, env, defaults, kubo: node, ownIps, disks, denylists: paths })
  applySettings(document, settings)
  const next = readDocument(document, folder, env, layout.config, { settings })
  const optionOf = (variable: string) => settings.find(({ key }) => key.variable === variable)?.option
  const section = next.ipfsConnector as EmbeddedSection
  if (node.privateBecause !== undefined && section.network === 'public')
    throw new Error(
      optionOf('CLUSTER_EMBEDDED_NETWORK') !== undefined
        ? `the network "public" would publish private content: ${node.privateBecause}. Do not set it`
        : `CLUSTER_EMBEDDED_NETWORK=public would publish private content: ${node.privateBecause}. Remove the variable`
    )
  const dropped = paths.filter((path) => !next.cluster.denylistFiles.includes(path))
  if (dropped.length > 0)
    throw new Error(
      optionOf('CLUSTER_DENYLISTFILES') !== undefined
        ? `cluster.denylist_files would hide the denylists of Kubo. Put this at its start: ${dropped.join(',')}`
        : `CLUSTER_DENYLISTFILES would hide the denylists of Kubo. Remove the variable, or put this at its start: ${dropped.join(',')}`
    )

  for (const disk of section.disks) {
    const marker = join(disk.folder, 'quorate-disk')
    if (!(await exists(marker)))
      throw new Error(`cannot use the disk ${disk.folder}. If it is mounted, run: touch ${marker}`)
  }

  const allocated = role === 'server' && !init.isRunning ? allocatedPins(init) : []
  const content = await readHeldContent(kubo, { ...init, allocated })
  const roomBytes = await roomIn(folder, section)
  const filesRoot = mayWrite && !init.skipFiles ? node.mutableRoot : undefined
  return { ...content, node, filesRoot, denylists, text, back: withKubo(present), document, next, section, roomBytes }
}

async function* allocatedPins({ config: { folder, consensus }, env }: PlanInit): AsyncGenerator<HeldPin> {
  const id = (await loadIdentity(folder, env)).peerId.toString()
  await using stored = await openStoredPinset({ folder, ...consensus.raft, id })
  for await (const pin of stored.pinset.list())
    if (concerns(pin, id)) yield { cid: pin.cid, mode: pin.mode, isPublic: !isPrivate(pin) }
}

/** Returns the space available to the embedded node, including the space taken by what an earlier run has copied. */
async function roomIn(folder: string, { disks, storageMaxBytes }: EmbeddedSection): Promise<number> {
  const roomOf = async (packs: string, disk: string, limitBytes: number): Promise<number> => {
    let bytes = Math.max(0, (spaceOf(disk)?.freeBytes ?? Number.POSITIVE_INFINITY) - RESERVE_BYTES)
    for (const name of await readdir(packs, { recursive: true }).catch(() => []))
      bytes += (await stat(join(packs, name))).size
    return Math.min(bytes, limitBytes || bytes)
  }
  if (disks.length === 0) return await roomOf(join(folderLayout(folder).ipfs, 'packs'), folder, storageMaxBytes)
  const rooms = await Promise.all(disks.map((disk) => roomOf(disk.folder, disk.folder, disk.capacityBytes)))
  return rooms.reduce((sum, bytes) => sum + bytes, 0)
}

export function describePlan(plan: Plan, init: PlanInit): string {
  const { held, own, node, filesRoot, denylists, next, section, roomBytes } = plan
  const pins = [...held.values()]
  const inTrash = pins.filter(({ isInTrash }) => isInTrash).length
  const direct = pins.filter(({ mode }) => mode === 'direct').length
  const network =
    section.network === 'private'
      ? `private, because ${node.privateBecause ?? 'the configuration says so'}`
      : 'PUBLIC, as Kubo is: it gives public content to anyone who knows its CID'
  const names = node.names.map(({ label, published }) => `${shown(label)} -> ${published?.value ?? 'no value'}`)
  const left = [
    ...(own.length === 0
      ? []
      : [
          `${own.length} pins that this peer does not hold for the cluster. If the cluster lacks them and should keep them, run this before the switch, while the peer is running: quorate-service migrate kubo ${init.address}`,
          ...own.slice(0, LISTED_OWN_PINS).map(({ cid, name }) => `  ${cid}${name && ` ${shown(name)}`}`),
          ...(own.length > LISTED_OWN_PINS ? ['  …'] : [])
        ]),
    ...(node.mutableRoot === filesRoot
      ? []
      : [
          `its mutable files (\`ipfs files\`, ${node.mutableRoot}), because ${init.skipFiles ? 'of --skip-files' : "this peer may not change the cluster's tree"}`
        ]),
    ...(init.skipNames ? ['its keys and names, because of --skip-names'] : [])
  ]
  const denied = denylists.files.map(({ source, path }) =>
    source === path
      ? `${source}, which the peer reads there`
      : `${source}, copied to ${path}. Update the copy from now on`
  )
  const settings = otherSettings(node.config, next)
  const proxy = next.api.ipfsproxy?.listenMultiaddress[0]
  const notes = [
    `denylists were looked for in ${denylists.folders.join(', ')}${node.folder === undefined ? ", but NOT in Kubo's repository, which cannot be read" : ''}. If Kubo runs as another user or in a container, add its other lists to cluster.denylist_files`,
    ...(node.hasSwarmKey
      ? [
          'the embedded node cannot connect to a Kubo that has a swarm.key. Content does not move between the two kinds until all peers have switched'
        ]
      : []),
    `programs that call Kubo's RPC API must use the IPFS proxy${proxy ? `, at ${proxy}` : ', which needs an address in api.ipfsproxy'}`,
    ...(next.cluster.leaveOnShutdown && init.isRunning
      ? [
          'cluster.leave_on_shutdown is true: let this command copy the content before you stop the peer. The peer then stays in its cluster'
        ]
      : []),
    ...(kuboOf(init.env) === undefined ? [] : [`${KUBO_VARIABLE} has no effect after the switch, and can be removed`]),
    ...warningsOf(next).filter((warning) => !warningsOf(init.config).includes(warning))
  ]
  return [
    `Peer ${init.config.cluster.peername} replaces the Kubo at ${init.address} by the embedded IPFS node.`,
    `  Pins:    ${held.size} are copied and verified (${direct} direct, ${inTrash} in the trash)`,
    `  Space:   at most ${formatBytes(node.repoBytes, 'config')}, the size of Kubo's repository. There is room for ${formatBytes(roomBytes, 'config')}`,
    `  Network: ${network}`,
    `  Listens: ${section.listenMultiaddress.join(', ')}`,
    `  Gateway: ${next.api.gateway?.httpListenMultiaddress.join(', ') || 'none'}`,
    `  Names:   ${names.join('\n           ') || 'none'}`,
    `  Files:   ${filesRoot === undefined ? 'none' : `its mutable files (${filesRoot}) become the cluster's tree, or ${subfolderFor(next.cluster.peername)} if that tree is not empty`}`,
    `  Denies:  ${denied.join('\n           ') || 'no denylist of Kubo was found'}`,
    ...(settings.length === 0
      ? []
      : ['', 'These settings of Kubo are NOT taken over:', ...settings.map((line) => `  ${line}`)]),
    ...(left.length === 0 ? [] : ['', 'Only Kubo keeps:', ...left.map((line) => `  ${line}`)]),
    '',
    ...notes.map((note) => `Note: ${note}`),
    ''
  ].join('\n')
}
